import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.Arrays;
import java.util.Collections;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Consumer;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.PushConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;

/**
 * Loads by RocketMQ's official gRPC client. Commands come from standard input, one a line:
 *
 * <pre>
 * ENDPOINT TOPIC COUNT send CALLERS fifo|normal
 * ENDPOINT TOPIC COUNT drain GROUP TAG WORK_MILLIS
 * ENDPOINT TOPIC COUNT live GROUP
 * </pre>
 *
 * The answer is "> ok MESSAGES PER_SECOND P50_MICROS P99_MICROS", with 0 for what a command does not measure.
 */
public final class Applications {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    private static final ExecutorService THREADS = Executors.newCachedThreadPool();
    private static final int BODY_BYTES = 1024;
    private static final int RARE_EVERY = 1000;
    private static final int MESSAGE_GROUPS = 500;
    private static final long LIVE_PAUSE_NANOS = 5_000_000;
    private static final long PATIENCE_NANOS = TimeUnit.SECONDS.toNanos(40);

    private final ClientConfiguration config;
    private final String topic;
    private final int count;

    private Applications(String endpoint, String topic, int count) {
        this.config = ClientConfiguration.newBuilder().setEndpoints(endpoint).enableSsl(false)
            .setRequestTimeout(Duration.ofSeconds(15)).build();
        this.topic = topic;
        this.count = count;
    }

    public static void main(String[] args) throws Exception {
        System.out.println("> ok");
        var in = new BufferedReader(new InputStreamReader(System.in));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            try {
                String[] w = line.split(" ");
                var load = new Applications(w[0], w[1], Integer.parseInt(w[2]));
                System.out.println("> ok " + switch (w[3]) {
                    case "send" -> load.send(Integer.parseInt(w[4]), w[5].equals("fifo"));
                    case "drain" -> load.drain(w[4], w[5], Integer.parseInt(w[6]));
                    case "live" -> load.live(w[4]);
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
        try (Producer producer = producer()) {
            Callable<Void> caller = () -> {
                for (int i = next.getAndIncrement(); i < count; i = next.getAndIncrement()) {
                    var m = message(0).setTag((i + 1) % RARE_EVERY == 0 ? "rare" : "usual");
                    long sent = System.nanoTime();
                    producer.send((fifo ? m.setMessageGroup("order-" + i % MESSAGE_GROUPS) : m).build());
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
    private String drain(String group, String tag, int workMillis) throws Exception {
        var finished = new LinkedBlockingQueue<Long>();
        var all = new CompletableFuture<Void>();
        PushConsumer consumer = consumer(group, tag, m -> {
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

    /** Sends at a steady rate, and measures the time until the listener has each message. */
    private String live(String group) throws Exception {
        var arrivals = new LinkedBlockingQueue<Long>();
        PushConsumer consumer = consumer(group, "*", m -> arrivals.add(System.nanoTime() - m.getBody().getLong()));
        try (Producer producer = producer()) {
            producer.send(message(0).build());
            take(arrivals); // the consumer has its queues now
            var sends = new CompletableFuture<?>[count];
            long began = System.nanoTime();
            for (int i = 0; i < count; i++) {
                LockSupport.parkNanos(began + i * LIVE_PAUSE_NANOS - System.nanoTime());
                sends[i] = producer.sendAsync(message(System.nanoTime()).build());
            }
            CompletableFuture.allOf(sends).get();
            long[] took = new long[count];
            for (int i = 0; i < count; i++) {
                took[i] = take(arrivals);
            }
            return count + " 0 " + percentiles(took);
        } finally {
            closeLater(consumer);
        }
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

    private MessageBuilder message(long stamp) {
        byte[] body = ByteBuffer.allocate(BODY_BYTES).putLong(stamp).array();
        return PROVIDER.newMessageBuilder().setTopic(topic).setBody(body);
    }

    private Producer producer() throws ClientException {
        return PROVIDER.newProducerBuilder().setClientConfiguration(config).setTopics(topic).build();
    }

    private PushConsumer consumer(String group, String tag, Consumer<MessageView> listener) throws ClientException {
        return PROVIDER.newPushConsumerBuilder().setClientConfiguration(config).setConsumerGroup(group)
            .setSubscriptionExpressions(Map.of(topic, new FilterExpression(tag)))
            .setMessageListener(m -> {
                listener.accept(m);
                return ConsumeResult.SUCCESS;
            }).build();
    }

    /** Closes in the background, because close waits for the end of the long polls. */
    private static void closeLater(PushConsumer consumer) {
        THREADS.submit(() -> {
            consumer.close();
            return null;
        });
    }
}
