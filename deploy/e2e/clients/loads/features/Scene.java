import java.util.ArrayDeque;
import java.util.Collections;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.stream.IntStream;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.remoting.protocol.subscription.SubscriptionGroupConfig;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** Scene has the options, the topics, the groups and the clients of one measurement. */
final class Scene {
    static final int QUEUES = 8;
    /** Each of the many topics has so many queues. */
    static final int FEW_QUEUES = 4;
    static final int TIMEOUT_MILLIS = 30_000;
    /** It is shorter than the benchmark's wait for an answer, so that the next load still has this process. */
    static final long PATIENCE_NANOS = TimeUnit.SECONDS.toNanos(90);
    private static final AtomicInteger NAMES = new AtomicInteger();

    /** Step is one of many sends or calls. */
    interface Step {
        void take(int number) throws Exception;
    }

    final int count;
    private final String nameServer;
    private final String name;
    private final Map<String, String> options = new HashMap<>();
    private final Deque<AutoCloseable> ends = new ArrayDeque<>();
    private DefaultMQAdminExt admin;

    Scene(String nameServer, String name, int count, List<String> words) {
        this.nameServer = nameServer;
        this.name = name;
        this.count = count;
        for (String word : words) {
            String[] pair = word.split("=", 2);
            options.put(pair[0], pair.length == 2 ? pair[1] : "");
        }
    }

    boolean has(String option) {
        return options.containsKey(option);
    }

    /** Returns the value of an option, which is empty without one. */
    String text(String option) {
        return options.getOrDefault(option, "");
    }

    int number(String option, int usual) {
        return has(option) ? Integer.parseInt(text(option)) : usual;
    }

    String broker() {
        return text("broker");
    }

    String freshName() {
        return name + "-" + NAMES.incrementAndGet();
    }

    void atEnd(AutoCloseable end) {
        ends.push(end);
    }

    /** Ends all, the latest first, and then throws the last failure. */
    void close() throws Exception {
        Exception failure = null;
        while (!ends.isEmpty()) {
            try {
                ends.pop().close();
            } catch (Exception e) {
                failure = e;
            }
        }
        if (failure != null) {
            throw failure;
        }
    }

    /** Points a classic client at the server. It gets connections of its own, as in a separate application. */
    void configure(ClientConfig client) {
        client.setNamesrvAddr(nameServer);
        client.setInstanceName(freshName());
        client.setMqClientApiTimeout(TIMEOUT_MILLIS);
    }

    DefaultMQAdminExt admin() throws Exception {
        if (admin == null) {
            admin = new DefaultMQAdminExt(freshName(), TIMEOUT_MILLIS);
            configure(admin);
            admin.start();
            atEnd(admin::shutdown);
        }
        return admin;
    }

    /** Returns the settings of a topic for the type of messages in the option type. */
    TopicConfig topicConfig(String topic, int queues) {
        var config = new TopicConfig(topic, queues, queues);
        config.setAttributes(Map.of("+message.type", options.getOrDefault("type", "NORMAL")));
        return config;
    }

    boolean isOrdered() {
        return text("type").equals("FIFO");
    }

    String newTopic() throws Exception {
        String topic = freshName();
        admin().createAndUpdateTopicConfig(broker(), topicConfig(topic, QUEUES));
        await("the route of " + topic, () -> admin.examineTopicRouteInfo(topic) != null);
        return topic;
    }

    String newGroup() throws Exception {
        var config = new SubscriptionGroupConfig();
        config.setGroupName(freshName());
        config.setConsumeMessageOrderly(isOrdered());
        admin().createAndUpdateSubscriptionGroupConfig(broker(), config);
        return config.getGroupName();
    }

    /**
     * Gives the server as many topics as the option topics says, and returns as many of them as the option used says.
     * With the option atOnce, one request creates them. RocketMQ needs that, as it writes its table for each request.
     */
    List<String> manyTopics() throws Exception {
        var all = IntStream.range(0, number("topics", 0)).mapToObj(i -> "many" + i).toList();
        var present = admin().fetchAllTopicList().getTopicList();
        var missing = all.stream().filter(t -> !present.contains(t)).map(t -> topicConfig(t, FEW_QUEUES)).toList();
        if (has("atOnce") && !missing.isEmpty()) {
            admin.createAndUpdateTopicConfigList(broker(), missing);
        } else {
            inParallel(16, missing.size(), i -> admin.createAndUpdateTopicConfig(broker(), missing.get(i)));
        }
        await("the list of all topics", () -> admin.fetchAllTopicList().getTopicList().containsAll(all));
        return all.subList(0, number("used", all.size()));
    }

    /** Returns the work of COUNT calls, by as many callers as the option callers says. */
    FeatureLoads.Work calls(Step call) {
        return () -> {
            long began = System.nanoTime();
            inParallel(number("callers", 1), count, call);
            return FeatureLoads.Result.since(began, count);
        };
    }

    /** Takes the steps from 0 to below count, on some threads. The first failure ends them. */
    static void inParallel(int threads, int count, Step step) throws Exception {
        var next = new AtomicInteger();
        Callable<Void> caller = () -> {
            try {
                for (int i = next.getAndIncrement(); i < count; i = next.getAndIncrement()) {
                    step.take(i);
                }
                return null;
            } finally {
                next.set(count);
            }
        };
        try (var pool = Executors.newFixedThreadPool(threads)) {
            for (var outcome : pool.invokeAll(Collections.nCopies(threads, caller))) {
                outcome.get();
            }
        }
    }

    /** Asks until the answer is true. An exception counts as false, since clients throw for what is not there yet. */
    static void await(String what, Callable<Boolean> isThere) throws Exception {
        var late = new TimeoutException(what + " did not come");
        Exception last = null;
        for (long began = System.nanoTime(); System.nanoTime() - began < PATIENCE_NANOS; Thread.sleep(20)) {
            try {
                if (isThere.call()) {
                    return;
                }
            } catch (Exception e) {
                last = e;
            }
        }
        late.initCause(last);
        throw late;
    }

    static void expect(String what, Object got, Object want) {
        if (!want.equals(got)) {
            throw new IllegalStateException(what + " is " + got + ", and should be " + want);
        }
    }

    /** Picks from a list by a stride, so that neighbouring calls do not ask for neighbours. */
    static <T> T scattered(List<T> all, int number) {
        return all.get((int) (number * 7919L % all.size()));
    }
}
