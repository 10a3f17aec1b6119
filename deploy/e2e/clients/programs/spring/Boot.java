import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.stream.IntStream;
import org.springframework.boot.builder.SpringApplicationBuilder;
import org.springframework.context.ConfigurableApplicationContext;

/** What the three Spring programs share: each scenario is a Spring Boot application of its own. */
final class Boot {
    private static final int COUNT = 20;
    private static String address;

    private Boot() {}

    /** Sends one body. */
    interface Sender {
        void send(String body) throws Exception;
    }

    /** A bean that collects the bodies that listeners have finished. */
    static final class Inbox {
        final List<String> bodies = new CopyOnWriteArrayList<>();
        private boolean failed;

        /** Takes a body. The first attempt at the fourth body fails, so that each exchange has a retry. */
        synchronized void take(String body) {
            if (!failed && body.startsWith("03")) {
                failed = true;
                throw new IllegalStateException("this failure is a part of the scenario");
            }
            bodies.add(body);
        }
    }

    static void run(String[] args, Map<String, Suite.Scenario> scenarios) throws Exception {
        address = args[0];
        Suite.run(args, scenarios);
    }

    /** Starts an application. Its properties and annotations may refer to ${address} and ${name}. */
    static synchronized ConfigurableApplicationContext start(String name, List<String> properties, Class<?>... beans) {
        return new SpringApplicationBuilder(beans).sources(Inbox.class).registerShutdownHook(false)
            .properties("address=" + address, "name=" + name, "spring.main.banner-mode=off", "logging.level.root=WARN")
            .properties(properties.toArray(String[]::new)).run();
    }

    /** Returns the properties that give a role's account to the client with this prefix; none where rights are off. */
    static List<String> account(String role, String prefix) {
        String[] account = Suite.credentials(role);
        return account == null
            ? List.of() : List.of(prefix + ".access-key=" + account[0], prefix + ".secret-key=" + account[1]);
    }

    /** Sends numbered bodies, and demands that each of them arrives once, and that nothing else arrives. */
    static String exchange(ConfigurableApplicationContext app, boolean ordered, Sender sender) throws Exception {
        List<String> sent = IntStream.range(0, COUNT).mapToObj(i -> "%02d %s".formatted(i, Suite.TEXT)).toList();
        for (String body : sent) {
            sender.send(body);
        }
        List<String> got = app.getBean(Inbox.class).bodies;
        Suite.await(Suite.PATIENCE, sent, () -> ordered ? new ArrayList<>(got) : got.stream().sorted().toList());
        return COUNT + " messages" + (ordered ? " in order" : "");
    }

    /** Sends one body that is delayed by 5 s, and demands that it arrives, but no sooner. */
    static String delayed(ConfigurableApplicationContext app, Sender sender) throws Exception {
        long began = System.nanoTime();
        sender.send(Suite.TEXT);
        Suite.await(Suite.PATIENCE, List.of(Suite.TEXT), () -> app.getBean(Inbox.class).bodies);
        long millis = (System.nanoTime() - began) / 1_000_000;
        Suite.check(millis >= 4000, "arrived after only " + millis + " ms"); // timers are precise to a second
        return "arrived after " + millis + " ms";
    }
}
