import java.io.FileOutputStream;
import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.locks.LockSupport;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;

/** Sends until its input ends, and consumes until it is killed. Arguments: endpoints, history, sends a second. */
public class Steady {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    private static FileOutputStream history;
    private static volatile boolean sending = true;

    public static void main(String[] args) throws Exception {
        history = new FileOutputStream(args[1], true);
        ClientConfiguration c = ClientConfiguration.newBuilder().setEndpoints(args[0]).enableSsl(false).build();
        for (var e : Map.of("push", "normal", "fifo", "fifo").entrySet()) {
            PROVIDER.newPushConsumerBuilder().setClientConfiguration(c).setConsumerGroup(e.getKey())
                .setSubscriptionExpressions(Map.of(e.getValue(), FilterExpression.SUB_ALL)).setMessageListener(m -> {
                    got(e.getKey(), m);
                    return ConsumeResult.SUCCESS;
                }).build();
        }
        SimpleConsumer simple = PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(c).setConsumerGroup("simple")
            .setAwaitDuration(Duration.ofSeconds(5))
            .setSubscriptionExpressions(Map.of("normal", FilterExpression.SUB_ALL)).build();
        new Thread(() -> receive(simple)).start();
        Producer producer = PROVIDER.newProducerBuilder().setClientConfiguration(c).setTopics("normal", "fifo").build();
        for (String topic : new String[] {"normal", "fifo"}) {
            new Thread(() -> send(producer, topic, Integer.parseInt(args[2]))).start();
        }
        System.in.readAllBytes();
        sending = false;
    }

    private static void send(Producer producer, String topic, int rate) {
        for (int n = 0; sending; n++) {
            String stream = topic + "-java";
            MessageBuilder m = PROVIDER.newMessageBuilder().setTopic(topic);
            if (topic.equals("fifo")) {
                stream += n % 8;
                m.setMessageGroup(stream);
            }
            String body = stream + " " + n;
            try {
                producer.send(m.setBody(body.getBytes()).build());
                note("sent", body);
            } catch (Exception e) {
                note("failed", body);
                System.err.println(body + ": " + e);
            }
            LockSupport.parkNanos(1_000_000_000L / rate);
        }
        note("done", topic + " 0");
    }

    private static void receive(SimpleConsumer simple) {
        while (true) {
            try {
                for (MessageView m : simple.receive(16, Duration.ofSeconds(15))) {
                    got("simple", m);
                    simple.ack(m);
                }
            } catch (Exception e) {
                System.err.println("simple: " + e);
                LockSupport.parkNanos(200_000_000);
            }
        }
    }

    private static void got(String group, MessageView m) {
        note(group, StandardCharsets.UTF_8.decode(m.getBody()).toString());
    }

    private static void note(String what, String body) {
        try {
            history.write((System.currentTimeMillis() + " java " + what + " " + body + "\n").getBytes());
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
