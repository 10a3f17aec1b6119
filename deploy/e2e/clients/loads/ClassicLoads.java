import java.io.Closeable;
import java.nio.ByteBuffer;
import java.util.concurrent.CompletableFuture;
import java.util.function.LongConsumer;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.remoting.RPCHook;

/** Makes the loads with RocketMQ's classic client. An endpoint is a name server. */
public final class ClassicLoads implements Loads.Client {
    public static void main(String[] args) throws Exception {
        // A push consumer sometimes gets its first queues only at the next periodic round, by default after 20 s.
        System.setProperty(Loads.REBALANCE_INTERVAL, "1000");
        Loads.serve(new ClassicLoads());
    }

    /** Signs requests with the account in the environment; null without one. */
    private static RPCHook account() {
        String key = System.getenv("TANDEM_ACCESS_KEY"), secret = System.getenv("TANDEM_SECRET_KEY");
        return key == null ? null : new AclClientRPCHook(new SessionCredentials(key, secret));
    }

    /** The client throws nothing for a message that the slave has not confirmed. */
    private static void confirmed(SendResult result) {
        if (result.getSendStatus() != SendStatus.SEND_OK) {
            throw new IllegalStateException("a send is answered " + result.getSendStatus());
        }
    }

    @Override
    public Loads.Sender sender(String endpoint, String topic, boolean usualTimeout) throws MQClientException {
        var producer = new DefaultMQProducer("benchmark", account());
        producer.setNamesrvAddr(endpoint);
        if (!usualTimeout) {
            producer.setSendMsgTimeout(15_000);
        }
        producer.setCompressMsgBodyOverHowmuch(Integer.MAX_VALUE); // A body of zeros would lose its size.
        producer.start();
        return new Loads.Sender() {
            @Override
            public void send(byte[] body, String tag, String messageGroup) throws Exception {
                confirmed(producer.send(new Message(topic, tag, body)));
            }

            @Override
            public CompletableFuture<?> sendAsync(byte[] body) throws Exception {
                var answer = new CompletableFuture<SendResult>();
                producer.send(new Message(topic, body), new SendCallback() {
                    @Override
                    public void onSuccess(SendResult result) {
                        answer.complete(result);
                    }

                    @Override
                    public void onException(Throwable e) {
                        answer.completeExceptionally(e);
                    }
                });
                return answer.thenAccept(ClassicLoads::confirmed);
            }

            @Override
            public void close() {
                producer.shutdown();
            }
        };
    }

    @Override
    public Closeable consumer(String endpoint, String topic, String group, String tag, int pullSize,
        LongConsumer listener) throws MQClientException {
        var consumer = new DefaultMQPushConsumer(group, account(), new AllocateMessageQueueAveragely());
        consumer.setNamesrvAddr(endpoint);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setPullBatchSize(pullSize);
        consumer.subscribe(topic, tag);
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            messages.forEach(m -> listener.accept(ByteBuffer.wrap(m.getBody()).getLong()));
            return ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
        return consumer::shutdown;
    }
}
