import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Random;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import org.apache.rocketmq.client.exception.MQBrokerException;
import org.apache.rocketmq.client.exception.MQClientException;

/** One scenario on one server: the part of the application that is the same for both clients. */
final class Play {
    /** The label of the message that shows that a consumer is at work. */
    static final String HELLO = "hello";
    /** Bounds each call, and each wait for something that must come. */
    static final int PATIENCE_MS = 60_000;
    /** The messages of a batch above this size are only counted. */
    static final int BULK = 16;
    /** RocketMQ rounds a delivery time down to a second. */
    private static final long TIMER_SLACK_MS = 1500;
    private static final Pattern GRPC_CODE = Pattern.compile("response-code=(\\d+)");

    final Order order;
    final Database database = new Database(this);
    /** The consumers that may have dead letters by now. */
    final Set<String> failed = ConcurrentHashMap.newKeySet();
    private final ClassicClients classic = new ClassicClients(this);
    private final GrpcClients grpc = new GrpcClients(this);
    private final Map<String, Order.Step> steps = new HashMap<>();
    private final Map<String, CountDownLatch> greeted = new ConcurrentHashMap<>();
    private final Map<String, Long> due = new ConcurrentHashMap<>();
    private final Set<String> refusals = ConcurrentHashMap.newKeySet();
    private final List<AutoCloseable> clients = new ArrayList<>();
    private final CountDownLatch stopped = new CountDownLatch(1);
    private LiteMembers members;

    /** A call of a client. */
    interface Call {
        void run() throws Exception;
    }

    Play(Order order) {
        this.order = order;
        order.scenario.steps.forEach(step -> steps.putIfAbsent(step.label, step));
    }

    void run() {
        try {
            classic.greet();
            startConsumers(false);
            if (members != null) {
                members.takeSteps();
            } else {
                for (Order.Step step : order.scenario.steps) {
                    send(step);
                }
            }
            startConsumers(true);
        } catch (Exception e) {
            e.printStackTrace();
            say("call", "application", "", Map.of("result", failure(e), "text", e.toString()));
        }
        say("done", "", "", Map.of());
        while (pause(PATIENCE_MS)) {
            continue;
        }
        Collections.reverse(clients);
        clients.forEach(client -> attempt("", "", "close", client::close));
    }

    void stop() {
        stopped.countDown();
    }

    void send(Order.Step step) throws Exception {
        if (order.scenario.sender.equals("classic")) {
            classic.send(step);
        } else {
            grpc.send(step);
        }
    }

    private void start(Order.Consumer c) throws Exception {
        if (c.members > 0) {
            members = new LiteMembers(this, classic, grpc, c);
        } else if (c.kind.startsWith("grpc")) {
            grpc.consume(c);
        } else {
            classic.consume(c);
        }
    }

    private void startConsumers(boolean late) throws InterruptedException {
        for (Order.Consumer c : order.scenario.consumers) {
            if (c.late != late) {
                continue;
            }
            greeted.put(c.name, new CountDownLatch(c.deaf ? 0 : 1));
            if (!attempt(c.name, "", "start", () -> start(c))) {
                greeted.get(c.name).countDown();
            } else if (c.retries > 0) {
                attempt(c.name, "", "read dead letters", () -> classic.readDeadLetters(c));
            }
        }
        say("started", "", "", Map.of());
        for (var consumer : greeted.entrySet()) {
            if (!consumer.getValue().await(PATIENCE_MS, TimeUnit.MILLISECONDS)) {
                say("call", consumer.getKey(), "", Map.of("first message", "does not come"));
            }
        }
    }

    /** Has a client closed at the end. Only the thread of run calls it. */
    void own(AutoCloseable client) {
        clients.add(client);
    }

    /** Returns the name of a topic or a group on the server. */
    String name(String role) {
        return order.names.get(role);
    }

    /** Waits, and reports whether the play goes on. */
    boolean pause(long ms) {
        try {
            return !stopped.await(ms, TimeUnit.MILLISECONDS);
        } catch (InterruptedException e) {
            Thread.currentThread().interrupt();
            return false;
        }
    }

    void say(String kind, String who, String label, Map<String, String> values) {
        if (stopped.getCount() > 0) {
            Map<String, String> shortened = new HashMap<>();
            values.forEach((key, value) -> shortened.put(shorten(key), shorten(value)));
            Parity.print(Map.of("play", order.play, "kind", kind, "who", who, "label", label, "values", shortened));
        }
    }

    private static String shorten(String text) {
        return text == null || text.length() <= 1000 ? text : text.length() + " characters, hash " + text.hashCode();
    }

    /** Makes a call, and reports each way in which it fails once. */
    boolean attempt(String who, String label, String what, Call call) {
        try {
            call.run();
            return true;
        } catch (Exception e) {
            if (refusals.add(String.join(" ", who, label, what, failure(e)))) {
                say("call", who, label, Map.of(what, failure(e), "text", text(e)));
            }
            return false;
        }
    }

    /** Returns what an application can act on: the innermost code, or else the class of the cause. */
    static String failure(Throwable thrown) {
        String found = null;
        Throwable cause = thrown;
        for (Throwable e = thrown; e != null; e = e.getCause()) {
            Matcher grpcCode = GRPC_CODE.matcher(String.valueOf(e.getMessage()));
            if (e instanceof MQBrokerException broker) {
                found = "code " + broker.getResponseCode();
            } else if (e instanceof MQClientException client && client.getResponseCode() > 0) {
                found = "code " + client.getResponseCode();
            } else if (grpcCode.find()) {
                found = "code " + grpcCode.group(1);
            }
            cause = e;
        }
        return found != null ? found : cause.getClass().getSimpleName();
    }

    /** Returns the text of a failure, which is shown and not compared. */
    static String text(Throwable e) {
        String text = e.getCause() == null ? e.toString() : text(e.getCause());
        return text.substring(0, Math.min(text.length(), 300)).replace('\n', ' ');
    }

    /** Returns the step of a label. The messages of a batch are labelled m1.0, m1.1 and so on. */
    Order.Step step(String label) {
        return steps.getOrDefault(label.split("\\.")[0], new Order.Step());
    }

    /** Returns a body, which begins with its label. */
    byte[] body(String label) {
        Order.Step step = step(label);
        byte[] head = (label + " ").getBytes(StandardCharsets.UTF_8);
        byte[] body = new byte[Math.max(head.length, step.size)];
        if (step.noise) {
            new Random(1).nextBytes(body);
        } else {
            Arrays.fill(body, (byte) 'x');
        }
        System.arraycopy(head, 0, body, 0, head.length);
        return body;
    }

    static String label(byte[] body) {
        return new String(body, 0, Math.min(body.length, 16), StandardCharsets.ISO_8859_1).split(" ")[0];
    }

    static Map<String, String> properties(Order.Step step) {
        Map<String, String> all = new HashMap<>();
        step.properties.forEach((name, value) -> all.put(Order.expand(name), Order.expand(value)));
        for (int i = 0; i < step.moreProperties; i++) {
            all.put("p" + i, "v");
        }
        return all;
    }

    /** Notes the time before which the message of a step must not arrive, and returns it. */
    long schedule(Order.Step step) {
        long time = System.currentTimeMillis() + step.delayMs;
        due.putIfAbsent(step.label, time);
        return time;
    }

    /** Cancels a timed message. On a machine so busy that its time has nearly come, either outcome is right. */
    void cancel(Order.Step step, Call call) {
        attempt("sender", step.label, "cancel", call);
        if (System.currentTimeMillis() > due.get(step.label) - 2 * TIMER_SLACK_MS) {
            say("late", "", step.label, Map.of());
        }
    }

    /** Is the listener of every consumer: it reports a delivery, works on it, and returns whether that succeeded. */
    boolean listen(Order.Consumer c, byte[] body, int attempt, Map<String, String> values) {
        String label = label(body);
        if (label.equals(HELLO)) {
            greeted.get(c.name).countDown();
            return true;
        }
        Order.Step step = step(label);
        if (step.count > BULK) {
            say("bulk", c.name, label, Map.of());
            return true;
        }
        values.put("attempt", String.valueOf(attempt));
        values.put("body", Arrays.equals(body, body(label)) ? "as sent" : "changed");
        if (System.currentTimeMillis() < due.getOrDefault(label, 0L) - TIMER_SLACK_MS) {
            values.put("time", "too early");
        }
        say("delivery", c.name, label, values);
        pause(step.workMs);
        boolean fails = c.retries > 0 && attempt <= step.fails;
        if (fails) {
            failed.add(c.name);
        }
        if (fails && c.failure.equals("throws")) {
            throw new IllegalStateException("the listener fails");
        }
        return !fails;
    }
}
