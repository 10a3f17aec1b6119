import java.nio.ByteBuffer;
import java.util.List;
import java.util.function.Predicate;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.MixAll;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.RPCHook;

/** The producers and consumers of the classic client. They end with their scene. */
final class ClassicClients {
    private ClassicClients() {}

    private static final class Committer implements TransactionListener {
        @Override
        public LocalTransactionState executeLocalTransaction(Message message, Object argument) {
            return LocalTransactionState.COMMIT_MESSAGE;
        }

        @Override
        public LocalTransactionState checkLocalTransaction(MessageExt message) {
            return LocalTransactionState.COMMIT_MESSAGE;
        }
    }

    static DefaultMQProducer producer(Scene scene) throws Exception {
        return start(scene, new DefaultMQProducer(scene.freshName()));
    }

    private static DefaultMQProducer start(Scene scene, DefaultMQProducer producer) throws Exception {
        scene.configure(producer);
        producer.setSendMsgTimeout(Scene.TIMEOUT_MILLIS);
        producer.setRetryTimesWhenSendFailed(0); // A refused send fails the load.
        producer.setCompressMsgBodyOverHowmuch(Integer.MAX_VALUE); // Random bodies would only cost the client time.
        producer.start();
        scene.atEnd(producer::shutdown);
        return producer;
    }

    /** The client throws nothing for a message that a disk or the slave has not confirmed. */
    static SendResult confirmed(SendResult result) {
        Scene.expect("the status of a send", result.getSendStatus(), SendStatus.SEND_OK);
        return result;
    }

    /** Returns a sender of the scene's type of messages. The option properties adds so many, two keys and a tag. */
    static Traffic.Sender sender(Scene scene, List<String> topics) throws Exception {
        String type = scene.text("type");
        int properties = scene.number("properties", 0);
        var producer = type.equals("TRANSACTION") ? committingProducer(scene) : producer(scene);
        return (number, body) -> {
            var message = new Message(topics.get(number % topics.size()), body);
            if (properties > 0) {
                describe(message, number, properties);
            }
            if (type.equals("DELAY")) {
                message.setDelayTimeMs(1000 + number % 1000);
            }
            confirmed(switch (type) {
                case "TRANSACTION" -> producer.sendMessageInTransaction(message, null);
                case "FIFO" -> producer.send(message,
                    (queues, _, _) -> queues.get(number % Traffic.MESSAGE_GROUPS % queues.size()), null);
                default -> producer.send(message);
            });
        };
    }

    private static DefaultMQProducer committingProducer(Scene scene) throws Exception {
        var producer = new TransactionMQProducer(scene.freshName());
        producer.setTransactionListener(new Committer());
        return start(scene, producer);
    }

    private static void describe(Message message, int number, int properties) {
        message.setKeys(List.of(message.getTopic() + "-" + number, "customer-" + number % 5000));
        message.setTags("kind-" + number % 5);
        for (int i = 0; i < properties; i++) {
            message.putUserProperty("property-" + i, "a-short-value-" + (number + i));
        }
    }

    /**
     * Returns a push consumer of a new group, which has neither subscribed nor started. A message that the listener
     * refuses comes again after a second. The option listeners is the number of its threads, and the option batch is
     * how many messages each takes at a time. The hook may be null.
     */
    static DefaultMQPushConsumer pushConsumer(Scene scene, RPCHook hook, Predicate<MessageExt> listener)
        throws Exception {
        var consumer = new DefaultMQPushConsumer(scene.newGroup(), hook);
        scene.configure(consumer);
        if (!scene.has("topics")) { // The many topics have the messages of earlier measurements.
            consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        }
        consumer.setConsumeThreadMin(scene.number("listeners", 4));
        consumer.setConsumeThreadMax(consumer.getConsumeThreadMin());
        consumer.setConsumeMessageBatchMaxSize(scene.number("batch", 1));
        if (scene.isOrdered()) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, _) ->
                messages.stream().allMatch(listener)
                    ? ConsumeOrderlyStatus.SUCCESS : ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT);
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                context.setDelayLevelWhenNextConsume(1);
                return messages.stream().allMatch(listener)
                    ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER;
            });
        }
        scene.atEnd(consumer::shutdown);
        return consumer;
    }

    /** Starts a consumer, and waits until it has so many queues. With the option failEach, it needs its retries too. */
    @SuppressWarnings("deprecation") // Only the implementation tells which queues a push consumer has.
    static void startWithQueues(Scene scene, DefaultMQPushConsumer consumer, int queues) throws Exception {
        consumer.start();
        var inner = consumer.getDefaultMQPushConsumerImpl();
        var held = inner.getRebalanceImpl().getProcessQueueTable().keySet();
        String retries = MixAll.getRetryTopic(consumer.getConsumerGroup());
        boolean needsRetries = scene.has("failEach");
        Scene.await("the queues of a consumer", () -> {
            // By itself, the client would look for a new route after 30 s, and for new queues after 20 s.
            if (needsRetries) {
                inner.getmQClientFactory().updateTopicRouteInfoFromNameServer(retries);
            }
            inner.getmQClientFactory().rebalanceImmediately();
            long ordinary = held.stream().filter(queue -> !queue.getTopic().equals(retries)).count();
            return ordinary == queues && (!needsRetries || held.size() > queues);
        });
    }

    static void startLitePull(Scene scene, String topic, Tally tally) throws Exception {
        var consumer = new DefaultLitePullConsumer(scene.newGroup());
        scene.configure(consumer);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.subscribe(topic, "*");
        consumer.start();
        scene.atEnd(consumer::shutdown);
        Traffic.repeat(scene, 1, tally, () -> {
            consumer.poll(50).forEach(message -> tally.note(ByteBuffer.wrap(message.getBody())));
            return null;
        });
    }
}
