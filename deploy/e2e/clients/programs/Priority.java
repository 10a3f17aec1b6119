import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.PushConsumer;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;

/** The scenarios of priority messages. The topics have the levels 0 to 3, and a body begins with its priority. */
final class Priority extends GrpcClient {
    private static final Duration INVISIBLE = Duration.ofSeconds(30);
    /** 9 is above the top level, so it shares that level with 3. */
    private static final String MIXED = "1a 0a 3a 2a 9b 1b 0b 3c 2b 0c", SORTED = "3a 9b 3c 2a 2b 1a 1b 0a 0b 0c";

    static void addTo(Map<String, Suite.Scenario> all) {
        all.put("priority-order", Priority::order);
        all.put("priority-overtake", Priority::overtake);
        all.put("priority-push", Priority::pushed);
        all.put("priority-factor", Priority::factor);
        all.put("priority-retry", Priority::retry);
        all.put("priority-type", t -> Suite.refused(() -> sendOne(t, b -> b)) + "; by the server: "
            + Suite.refused(() -> sendOne(t + "-normal", b -> b.setPriority(0))));
    }

    private static void send(String topic, String bodies) throws Exception {
        try (Producer producer = producer(topic)) {
            for (String body : bodies.split(" ")) {
                producer.send(message(topic, body, b -> b.setPriority(body.charAt(0) - '0')));
            }
        }
    }

    /** Returns the body, with the priority that the message has in place of its first digit. */
    private static String name(MessageView m) {
        return m.getPriority().map(String::valueOf).orElse("none") + body(m).substring(1);
    }

    /** Receives and acknowledges so many messages, in batches of a size. */
    private static String next(SimpleConsumer consumer, int count, int batch) throws Exception {
        List<String> got = new ArrayList<>();
        for (int receives = 0; got.size() < count && receives < 2 * count + 4; receives++) {
            for (MessageView m : consumer.receive(Math.min(batch, count - got.size()), INVISIBLE)) {
                got.add(name(m));
                consumer.ack(m);
            }
        }
        return String.join(" ", got);
    }

    private static void same(String got, String wanted) {
        Suite.check(got.equals(wanted), got + " instead of " + wanted);
    }

    private static String order(String topic) throws Exception {
        try (SimpleConsumer consumer = simple(topic, topic, "*")) {
            for (int batch : new int[] {1, 4}) {
                send(topic, MIXED);
                same(next(consumer, 10, batch), SORTED);
            }
        }
        return "the most urgent first, singly and in batches";
    }

    private static String overtake(String topic) throws Exception {
        send(topic, "0a 0b 0c 0d");
        try (SimpleConsumer consumer = simple(topic, topic, "*");
            SimpleConsumer witness = simple(topic, topic + "-2", "*")) {
            same(next(witness, 4, 4), "0a 0b 0c 0d");
            same(next(consumer, 2, 1), "0a 0b");
            send(topic, "2a");
            // The coordinator learns of a message a moment after its producer. Another group shows that it has.
            same(next(witness, 1, 1), "2a");
            same(next(consumer, 3, 1), "2a 0c 0d");
        }
        return "a later urgent message passes the backlog";
    }

    private static String pushed(String topic) throws Exception {
        List<String> got = new CopyOnWriteArrayList<>();
        send(topic, MIXED);
        try (PushConsumer consumer = PROVIDER.newPushConsumerBuilder().setClientConfiguration(plain("consumer"))
            .setConsumerGroup(topic).setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
            .setConsumptionThreadCount(1).setMessageListener(m -> {
                got.add(name(m));
                return ConsumeResult.SUCCESS;
            }).build()) {
            Suite.await(30, SORTED, () -> String.join(" ", got));
        }
        return "the most urgent first";
    }

    private static String factor(String topic) throws Exception {
        send(topic, "3a ".repeat(24) + "0a ".repeat(24));
        try (SimpleConsumer consumer = simple(topic, topic, "*")) {
            String got = next(consumer, 16, 1);
            Suite.check(got.contains("0a") && got.contains("3a"), "one level starves: " + got);
        }
        return "with priority.factor=0 the levels take turns";
    }

    private static String retry(String topic) throws Exception {
        send(topic, "3a 0a 0b");
        try (SimpleConsumer consumer = simple(topic, topic, "*")) {
            consumer.changeInvisibleDuration(consumer.receive(1, INVISIBLE).get(0), Duration.ofSeconds(1));
            Thread.sleep(3000);
            MessageView again = consumer.receive(1, INVISIBLE).get(0);
            same(name(again) + ", attempt " + again.getDeliveryAttempt(), "3a, attempt 2");
        }
        return "a retry keeps its priority, and passes the backlog";
    }
}
