import java.io.BufferedReader;
import java.io.Closeable;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collections;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.Semaphore;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.function.LongConsumer;

/**
 * Loads by one of RocketMQ's official clients. Commands come from standard input, one a line:
 *
 * <pre>
 * ENDPOINT TOPIC COUNT send CALLERS fifo|normal
 * ENDPOINT TOPIC COUNT drain GROUP TAG WORK_MILLIS [PULL_SIZE]
 * ENDPOINT TOPIC COUNT live GROUP
 * ENDPOINT TOPIC COUNT join GROUP
 * ENDPOINT TOPIC COUNT pace PER_SECOND
 * ENDPOINT TOPIC 0 open GROUP BODY_BYTES
 * ENDPOINT TOPIC 0 offer PER_SECOND SECONDS SECONDS_LEFT_OUT sync|async
 * ENDPOINT TOPIC 0 time PER_SECOND SECONDS
 * ENDPOINT TOPIC 0 leave
 * ENDPOINT TOPIC COUNT gather GROUP FIRST_NUMBER
 * ENDPOINT TOPIC 0 await
 * </pre>
 *
 * The command join starts a producer and a consumer, which pace uses and leave stops. The command open does
 * the same for offer and time, whose answers Overload.java describes. The command await returns when each
 * consumer of the commands gather has got a message.
 *
 * Each other answer is "> ok MESSAGES PER_SECOND P50_MICROS P99_MICROS", with 0 for what a command does not measure.
 */
final class Loads {
    private static final ExecutorService THREADS = Executors.newCachedThreadPool();
    private static final int BODY_BYTES = 1024;
    static final int USUAL_PULL = 32;
    private static final int RARE_EVERY = 1000;
    private static final int MESSAGE_GROUPS = 500;
    private static final int LIVE_PER_SECOND = 200;
    private static final int JOIN_UNDER_WAY = 16;
    private static final int START_ATTEMPTS = 5;
    private static final long PATIENCE_NANOS = TimeUnit.SECONDS.toNanos(40);
    static final String REBALANCE_INTERVAL = "rocketmq.client.rebalance.waitInterval";
    /** Each consumer of the command gather completes one of these with its first message. */
    private static final List<CompletableFuture<Long>> FIRST_ARRIVALS = new ArrayList<>();

    /** Client is one of RocketMQ's. */
    interface Client {
        /** With usualTimeout, a send has the client's own 3 s in place of 15 s. */
        Sender sender(String endpoint, String topic, boolean usualTimeout) throws Exception;

        /**
         * Starts a push consumer. Its listener gets the number with which each body begins. Only the classic client
         * asks for pullSize messages at a time; the gRPC client leaves that to its server.
         */
        Closeable consumer(String endpoint, String topic, String group, String tag, int pullSize, LongConsumer listener)
            throws Exception;
    }

    /** Sender is a producer for one topic. */
    interface Sender extends Closeable {
        /** Waits until the message is confirmed. The message group is null unless the topic is ordered. */
        void send(byte[] body, String tag, String messageGroup) throws Exception;

        CompletableFuture<?> sendAsync(byte[] body) throws Exception;
    }

    /** Pair is a producer and a consumer of one topic. Its arrivals are the times from a send to the listener. */
    private record Pair(Sender sender, Closeable consumer, LinkedBlockingQueue<Long> arrivals) implements Closeable {
        @Override
        public void close() throws IOException {
            closeLater(consumer);
            sender.close();
        }
    }

    /** The pair between the commands join and leave; else null. */
    private static Pair joined;
    /** The same for the commands open and leave. */
    private static Overload opened;

    private final Client client;
    private final String endpoint;
    private final String topic;
    private final int count;

    private Loads(Client client, String endpoint, String topic, int count) {
        this.client = client;
        this.endpoint = endpoint;
        this.topic = topic;
        this.count = count;
    }

    static void serve(Client client) throws Exception {
        System.out.println("> ok");
        var in = new BufferedReader(new InputStreamReader(System.in));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            try {
                String[] w = line.split(" ");
                var load = new Loads(client, w[0], w[1], Integer.parseInt(w[2]));
                System.out.println("> ok " + switch (w[3]) {
                    case "send" -> load.send(Integer.parseInt(w[4]), w[5].equals("fifo"));
                    case "drain" -> load.drain(w[4], w[5], Integer.parseInt(w[6]),
                        w.length > 7 ? Integer.parseInt(w[7]) : USUAL_PULL);
                    case "live" -> load.live(w[4]);
                    case "join" -> load.join(w[4]);
                    case "pace" -> load.pace(joined, Integer.parseInt(w[4]));
                    case "open" -> {
                        opened = new Overload(client, w[0], w[1], w[4], Integer.parseInt(w[5]));
                        yield "0 0 0 0";
                    }
                    case "offer" -> opened.offer(Double.parseDouble(w[4]), Integer.parseInt(w[5]),
                        Integer.parseInt(w[6]), w[7].equals("sync"));
                    case "time" -> opened.time(Double.parseDouble(w[4]), Integer.parseInt(w[5]));
                    case "leave" -> leave();
                    case "gather" -> load.gather(w[4], Integer.parseInt(w[5]));
                    case "await" -> awaitGathered();
                    default -> throw new IllegalArgumentException("no such command: " + w[3]);
                });
            } catch (Exception e) {
                System.out.println("> error " + (e + " " + e.getCause()).replace('\n', ' '));
            }
        }
        System.exit(0);
    }

    /** Sends by callers that each wait for their answer. One message in RARE_EVERY has the tag "rare". */
    private String send(int callers, boolean fifo) throws Exception {
        long[] took = new long[count];
        var next = new AtomicInteger();
        try (Sender sender = client.sender(endpoint, topic, false)) {
            Callable<Void> caller = () -> {
                for (int i = next.getAndIncrement(); i < count; i = next.getAndIncrement()) {
                    byte[] body = body(0);
                    String tag = (i + 1) % RARE_EVERY == 0 ? "rare" : "usual";
                    long sent = System.nanoTime();
                    sender.send(body, tag, fifo ? "order-" + i % MESSAGE_GROUPS : null);
                    took[i] = System.nanoTime() - sent;
                }
                return null;
            };
            long began = System.nanoTime();
            for (var result : THREADS.invokeAll(Collections.nCopies(callers, caller))) {
                result.get();
            }
            return count + " " + count * 1e9 / (System.nanoTime() - began) + " " + percentiles(took);
        }
    }

    /** Consumes a backlog. The rate is that from the first message to the last one that comes within the patience. */
    private String drain(String group, String tag, int workMillis, int pullSize) throws Exception {
        var finished = new LinkedBlockingQueue<Long>();
        var all = new CompletableFuture<Void>();
        Closeable consumer = client.consumer(endpoint, topic, group, tag, pullSize, stamp -> {
            LockSupport.parkNanos(TimeUnit.MILLISECONDS.toNanos(workMillis));
            finished.add(System.nanoTime());
            if (finished.size() >= count) {
                all.complete(null);
            }
        });
        all.completeOnTimeout(null, PATIENCE_NANOS, TimeUnit.NANOSECONDS).get();
        var times = finished.stream().mapToLong(t -> t).summaryStatistics();
        closeLater(consumer);
        if (times.getCount() < 2) {
            throw new TimeoutException(times.getCount() + " of " + count + " messages came");
        }
        return times.getCount() + " " + (times.getCount() - 1) * 1e9 / (times.getMax() - times.getMin()) + " 0 0";
    }

    private String live(String group) throws Exception {
        try (Pair pair = startPair(group)) {
            pair.sender.send(body(0), "usual", null);
            take(pair.arrivals); // the consumer has its queues now
            return pace(pair, LIVE_PER_SECOND);
        }
    }

    private Pair startPair(String group) throws Exception {
        var arrivals = new LinkedBlockingQueue<Long>();
        Closeable consumer = client.consumer(endpoint, topic, group, "*", USUAL_PULL,
            sent -> arrivals.add(System.nanoTime() - sent));
        try {
            return new Pair(client.sender(endpoint, topic, false), consumer, arrivals);
        } catch (Exception e) {
            closeLater(consumer);
            throw e;
        }
    }

    /** Starts a pair, sends as fast as the server confirms, and waits until the listener has all messages. */
    private String join(String group) throws Exception {
        joined = startPair(group);
        joined.sender.send(body(0), "usual", null);
        take(joined.arrivals);
        var room = new Semaphore(JOIN_UNDER_WAY);
        var sends = new CompletableFuture<?>[count];
        for (int i = 0; i < count; i++) {
            room.acquire();
            sends[i] = joined.sender.sendAsync(body(0)).whenComplete((result, failure) -> room.release());
        }
        CompletableFuture.allOf(sends).get();
        for (int i = 0; i < count; i++) {
            take(joined.arrivals);
        }
        return count + " 0 0 0";
    }

    /** Starts consumers that run until the process ends. Each is a client of its own, in a group with its number. */
    private String gather(String group, int first) throws Exception {
        // Hundreds of classic clients that rebalance each second would take all of the machine.
        System.clearProperty(REBALANCE_INTERVAL);
        for (int number = first; number < first + count; number++) {
            var came = new CompletableFuture<Long>();
            startOnBusyMachine(group + "-" + number, came::complete);
            FIRST_ARRIVALS.add(came);
        }
        return count + " 0 0 0";
    }

    /** A start can miss the client's deadline of 3 s while thousands of threads share the processor. */
    private void startOnBusyMachine(String group, LongConsumer listener) throws Exception {
        for (int attempt = 1; ; attempt++) {
            try {
                client.consumer(endpoint, topic, group, "*", USUAL_PULL, listener);
                return;
            } catch (Exception e) {
                if (attempt == START_ATTEMPTS) {
                    throw e;
                }
            }
        }
    }

    private static String awaitGathered() throws Exception {
        var all = CompletableFuture.allOf(FIRST_ARRIVALS.toArray(CompletableFuture<?>[]::new));
        all.get(2 * PATIENCE_NANOS, TimeUnit.NANOSECONDS);
        return FIRST_ARRIVALS.size() + " 0 0 0";
    }

    private static String leave() throws IOException {
        Closeable pair = joined != null ? joined : opened;
        joined = null;
        opened = null;
        if (pair != null) {
            pair.close();
        }
        return "0 0 0 0";
    }

    /** Sends at an even pace without waiting for answers, and measures the time until the listener has each message. */
    private String pace(Pair pair, int perSecond) throws Exception {
        pair.arrivals.clear(); // an earlier message may have come twice
        var sends = new CompletableFuture<?>[count];
        long began = System.nanoTime();
        for (int i = 0; i < count; i++) {
            LockSupport.parkNanos(began + TimeUnit.SECONDS.toNanos(i) / perSecond - System.nanoTime());
            sends[i] = pair.sender.sendAsync(body(System.nanoTime()));
        }
        CompletableFuture.allOf(sends).get();
        long[] took = new long[count];
        for (int i = 0; i < count; i++) {
            took[i] = take(pair.arrivals);
        }
        return count + " 0 " + percentiles(took);
    }

    private static long take(LinkedBlockingQueue<Long> arrivals) throws Exception {
        Long took = arrivals.poll(PATIENCE_NANOS, TimeUnit.NANOSECONDS);
        if (took == null) {
            throw new TimeoutException("a confirmed message has not reached the listener");
        }
        return took;
    }

    private static String percentiles(long[] nanos) {
        Arrays.sort(nanos);
        return nanos[nanos.length / 2] / 1e3 + " " + nanos[nanos.length * 99 / 100] / 1e3;
    }

    private static byte[] body(long stamp) {
        return ByteBuffer.allocate(BODY_BYTES).putLong(stamp).array();
    }

    /** Closes in the background, because the gRPC client waits for the end of its long polls. */
    static void closeLater(Closeable client) {
        THREADS.submit(() -> {
            client.close();
            return null;
        });
    }
}
