import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import java.util.concurrent.FutureTask;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.PushConsumer;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageView;

/** A consumer works on one message for minutes, while another member of its group asks for messages. */
final class Jobs {
    private static final Duration JOB = Duration.ofSeconds(150), INVISIBLE = Duration.ofMinutes(10);

    private final String topic;
    private final boolean ordered;
    private final List<String> events = new CopyOnWriteArrayList<>();

    private Jobs(String topic, boolean ordered) {
        this.topic = topic;
        this.ordered = ordered;
    }

    static void addTo(Map<String, Suite.Scenario> all) {
        all.put("job-simple", t -> new Jobs(t, false).simple());
        all.put("job-push", t -> new Jobs(t, false).push());
        all.put("job-fifo", t -> new Jobs(t, true).push());
    }

    private String simple() throws Exception {
        try (SimpleConsumer consumer = GrpcClient.simple(topic, topic, "*")) {
            FutureTask<Void> worker = new FutureTask<>(() -> {
                while (events.isEmpty()) {
                    for (MessageView m : consumer.receive(1, INVISIBLE)) {
                        work(m);
                        consumer.ack(m);
                    }
                }
                return null;
            });
            new Thread(worker).start();
            String detail = watch();
            worker.get();
            return detail;
        }
    }

    private String push() throws Exception {
        try (PushConsumer consumer = GrpcClient.PROVIDER.newPushConsumerBuilder()
            .setClientConfiguration(GrpcClient.plain("consumer")).setConsumerGroup(topic)
            .setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL)).setMessageListener(this::work).build()) {
            return watch();
        }
    }

    private ConsumeResult work(MessageView m) {
        events.add(StandardCharsets.UTF_8.decode(m.getBody()).toString());
        if (events.size() == 1) {
            try {
                Thread.sleep(JOB.toMillis());
            } catch (InterruptedException e) {
                return ConsumeResult.FAILURE;
            }
            events.add("done");
        }
        return ConsumeResult.SUCCESS;
    }

    private void send(String body) throws Exception {
        GrpcClient.sendOne(topic, b -> (ordered ? b.setMessageGroup("g") : b).setBody(body.getBytes(StandardCharsets.UTF_8)));
    }

    /** Sends the job, and is the other member. In an ordered group, the next message must follow the job. */
    private String watch() throws Exception {
        send("job");
        Suite.await(30, false, events::isEmpty);
        List<String> wanted = ordered ? List.of("job", "done", "next") : List.of("job", "done");
        if (ordered) {
            send("next");
            System.out.println("reload the relay");
        }
        long end = System.nanoTime() + JOB.plusSeconds(30).toNanos();
        try (SimpleConsumer other = GrpcClient.simple(topic, topic, "*")) {
            for (int failures = 0; events.size() < wanted.size() && System.nanoTime() < end;) {
                try {
                    other.receive(1, INVISIBLE).forEach(this::work);
                } catch (Exception e) { // A relay may refuse a call that meets one of its two reloads.
                    if (++failures > 2) {
                        throw e;
                    }
                }
            }
        }
        Suite.check(events.equals(wanted), events + " instead of " + wanted);
        return "a job of " + JOB.toSeconds() + " s has run once";
    }
}
