import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CopyOnWriteArrayList;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.ConsumeResultSuspend;
import org.apache.rocketmq.client.apis.consumer.LiteSimpleConsumer;
import org.apache.rocketmq.client.apis.consumer.MessageListener;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;

/** Lite with the scenarios that need the client 5.2.2. */
public final class RecentLite extends Lite {
    private static final long FIRST_PAUSE_MS = 5000;

    public static void main(String[] args) throws Exception {
        Map<String, Suite.Scenario> all = scenarios();
        all.put("lite-suspend", RecentLite::suspend);
        all.put("lite-simple", RecentLite::received);
        Jobs.addTo(all);
        run(args, all);
    }

    private static String suspend(String topic) throws Exception {
        List<Long> times = new CopyOnWriteArrayList<>();
        MessageListener pausing = m -> {
            if (!body(m).equals("a0")) {
                return ConsumeResult.SUCCESS;
            }
            times.add(System.currentTimeMillis());
            Duration pause = Duration.ofMillis(times.size() == 1 ? FIRST_PAUSE_MS : 200);
            return times.size() <= 3 ? ConsumeResultSuspend.of(pause) : ConsumeResult.SUCCESS;
        };
        try (Producer p = producer(topic); Member member = new Member(topic, topic, pausing)) {
            member.client.subscribeLite("a");
            member.client.subscribeLite("b");
            send(p, topic, "a0 a1");
            member.gets("a0");
            send(p, topic, "b0");
            Suite.await(Suite.PATIENCE, words("a0 b0 a0 a0 a0 a1"), () -> member.seen);
        }
        long pause = times.get(1) - times.get(0);
        Suite.check(pause > FIRST_PAUSE_MS - 100, "the pause has lasted only " + pause + " ms");
        return "one lite topic pauses for " + pause + " ms, the other goes on, and three suspensions use up no attempt";
    }

    private static String received(String topic) throws Exception {
        List<String> got = new ArrayList<>();
        try (Producer p = producer(topic); LiteSimpleConsumer consumer = PROVIDER.newLiteSimpleConsumerBuilder()
            .setClientConfiguration(plain("consumer")).setConsumerGroup(topic).bindTopic(topic)
            .setAwaitDuration(Duration.ofSeconds(5)).build()) {
            consumer.subscribeLite("a");
            send(p, topic, "x0 a0 a1 x1 a2");
            for (int receives = 0; got.size() < 3 && receives < Suite.PATIENCE / 5; receives++) {
                for (MessageView m : consumer.receive(2, Duration.ofSeconds(30))) {
                    got.add(body(m));
                    consumer.ack(m);
                }
            }
        }
        Suite.check(got.equals(words("a0 a1 a2")), "got " + got);
        return "its own lite topic in order";
    }
}
