import java.io.IOException;
import java.time.Duration;
import java.util.Map;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;

/** The producers and consumers of the gRPC client. They end with their scene. */
final class GrpcClients {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    private static final Duration TIMEOUT = Duration.ofMillis(Scene.TIMEOUT_MILLIS);
    private static final int CONSUMING_THREADS = 8;

    private GrpcClients() {}

    private static ClientConfiguration config(Scene scene) {
        return ClientConfiguration.newBuilder().setEndpoints(scene.text("grpc")).enableSsl(false)
            .setRequestTimeout(TIMEOUT).build();
    }

    static Traffic.Sender sender(Scene scene, String topic) throws Exception {
        var producer = PROVIDER.newProducerBuilder().setClientConfiguration(config(scene)).setTopics(topic)
            .setMaxAttempts(1).build();
        scene.atEnd(producer);
        boolean ordered = scene.isOrdered();
        return (number, body) -> {
            var message = PROVIDER.newMessageBuilder().setTopic(topic).setBody(body);
            if (ordered) {
                message.setMessageGroup("order-" + number % Traffic.MESSAGE_GROUPS);
            }
            producer.send(message.build());
        };
    }

    /** A message counts when its acknowledgement is confirmed. */
    static void startSimple(Scene scene, String topic, Tally tally) throws Exception {
        var consumer = PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(config(scene))
            .setConsumerGroup(scene.newGroup()).setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
            .setAwaitDuration(Duration.ofSeconds(5)).build();
        scene.atEnd(consumer);
        Traffic.repeat(scene, CONSUMING_THREADS, tally, () -> {
            for (var message : consumer.receive(16, TIMEOUT)) {
                consumer.ack(message);
                tally.note(message.getBody());
            }
            return null;
        });
    }

    static void startPush(Scene scene, String topic, Tally tally) throws Exception {
        var consumer = PROVIDER.newPushConsumerBuilder().setClientConfiguration(config(scene))
            .setConsumerGroup(scene.newGroup()).setSubscriptionExpressions(Map.of(topic, FilterExpression.SUB_ALL))
            .setConsumptionThreadCount(CONSUMING_THREADS).setMessageListener(message -> {
                tally.note(message.getBody());
                return ConsumeResult.SUCCESS;
            }).build();
        // It closes in the background, because it waits for the end of its long polls.
        scene.atEnd(() -> Thread.ofPlatform().start(() -> {
            try {
                consumer.close();
            } catch (IOException e) {
                e.printStackTrace();
            }
        }));
    }
}
