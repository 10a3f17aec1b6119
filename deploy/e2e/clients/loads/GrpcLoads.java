import java.io.Closeable;
import java.io.IOException;
import java.time.Duration;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.LongConsumer;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.producer.Producer;

/** Makes the loads with RocketMQ 5's gRPC client. */
public final class GrpcLoads implements Loads.Client {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();

    public static void main(String[] args) throws Exception {
        Loads.serve(new GrpcLoads());
    }

    private static ClientConfiguration config(String endpoint, boolean usualTimeout) {
        var options = ClientConfiguration.newBuilder().setEndpoints(endpoint).enableSsl(false);
        String key = System.getenv("TANDEM_ACCESS_KEY"), secret = System.getenv("TANDEM_SECRET_KEY");
        if (key != null) {
            options.setCredentialProvider(new StaticSessionCredentialsProvider(key, secret));
        }
        return (usualTimeout ? options : options.setRequestTimeout(Duration.ofSeconds(15))).build();
    }

    @Override
    public Loads.Sender sender(String endpoint, String topic, boolean usualTimeout) throws ClientException {
        Producer producer = PROVIDER.newProducerBuilder().setClientConfiguration(config(endpoint, usualTimeout))
            .setTopics(topic).build();
        return new Loads.Sender() {
            @Override
            public void send(byte[] body, String tag, String messageGroup) throws ClientException {
                var m = PROVIDER.newMessageBuilder().setTopic(topic).setBody(body).setTag(tag);
                producer.send((messageGroup == null ? m : m.setMessageGroup(messageGroup)).build());
            }

            @Override
            public CompletableFuture<?> sendAsync(byte[] body) {
                return producer.sendAsync(PROVIDER.newMessageBuilder().setTopic(topic).setBody(body).build());
            }

            @Override
            public void close() throws IOException {
                producer.close();
            }
        };
    }

    @Override
    public Closeable consumer(String endpoint, String topic, String group, String tag, int pullSize,
        LongConsumer listener) throws ClientException {
        return PROVIDER.newPushConsumerBuilder().setClientConfiguration(config(endpoint, false)).setConsumerGroup(group)
            .setSubscriptionExpressions(Map.of(topic, new FilterExpression(tag)))
            .setMessageListener(m -> {
                listener.accept(m.getBody().getLong());
                return ConsumeResult.SUCCESS;
            }).build();
    }
}
