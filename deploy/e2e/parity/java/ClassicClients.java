import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executors;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageAccessor;
import org.apache.rocketmq.common.message.MessageClientIDSetter;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.remoting.protocol.heartbeat.MessageModel;

/** The part of a play that uses the classic client. Clients with one instance name share a connection. */
final class ClassicClients {
    private static final int POLL_MS = 1000;
    private static final int LATER_TIMES = 2;
    private static final String LITE_TOPIC = "__LITE_TOPIC";

    private final Play play;
    private final Map<String, Message> objects = new HashMap<>();
    private final Map<String, Integer> postponed = new ConcurrentHashMap<>();
    private DefaultMQProducer plain;
    private DefaultMQProducer relay;
    private TransactionMQProducer transactional;

    /** A send that may have no result. */
    private interface Send {
        SendResult run() throws Exception;
    }

    ClassicClients(Play play) {
        this.play = play;
    }

    private void configure(ClientConfig client, String instance) {
        client.setNamesrvAddr(play.order.nameServer);
        client.setInstanceName(play.order.play + "-" + instance);
        client.setMqClientApiTimeout(Play.PATIENCE_MS);
        client.setPollNameServerInterval(10_000);
        client.setHeartbeatBrokerInterval(10_000);
    }

    private <P extends DefaultMQProducer> P start(P producer, String instance) throws MQClientException {
        configure(producer, instance);
        producer.setSendMsgTimeout(Play.PATIENCE_MS);
        producer.setMaxMessageSize(8 << 20); // so that the server's limit decides
        producer.batchMaxDelayMs(5000); // else two threads of each instance wake up every 5 ms
        producer.setTopics(List.of(play.name("in")));
        play.own(producer::shutdown);
        producer.start();
        return producer;
    }

    /** Stores a first message, which every filter lets pass, in each topic. */
    void greet() throws Exception {
        plain = start(new DefaultMQProducer(play.name("senders")), "sender");
        for (String topic : play.order.scenario.consumers.stream().map(c -> c.topic).distinct().toList()) {
            var hello = new Message(play.name(topic), "a", play.body(Play.HELLO));
            hello.putUserProperty(Play.HELLO, "yes");
            if (play.order.scenario.type.equals("LITE")) {
                MessageAccessor.putProperty(hello, LITE_TOPIC, Play.HELLO);
            }
            plain.send(hello);
        }
    }

    /** Sends a message of at least this size to a lite topic, and does not report it. */
    void probe(String liteTopic, int size) throws Exception {
        var probe = new Message(play.name("in"), ("probe " + "x".repeat(size)).getBytes(StandardCharsets.UTF_8));
        MessageAccessor.putProperty(probe, LITE_TOPIC, liteTopic);
        plain.send(probe);
    }

    private TransactionMQProducer startTransactional(String instance) throws MQClientException {
        var producer = new TransactionMQProducer(play.name("transactions"));
        producer.setExecutorService(Executors.newCachedThreadPool());
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message message, Object step) {
                try {
                    return state(play.database.execute((Order.Step) step));
                } catch (InterruptedException e) {
                    throw new IllegalStateException(e);
                }
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt message) {
                return state(play.database.check(instance, message.getBody(), values(message)));
            }
        });
        return start(producer, instance);
    }

    private static LocalTransactionState state(String outcome) {
        return switch (outcome) {
            case Database.COMMIT -> LocalTransactionState.COMMIT_MESSAGE;
            case Database.ROLLBACK -> LocalTransactionState.ROLLBACK_MESSAGE;
            case Database.UNKNOWN -> LocalTransactionState.UNKNOW;
            default -> throw new IllegalStateException("the local transaction throws");
        };
    }

    private Message fill(Message message, Order.Step step, String label) {
        message.setTopic(play.name(step.topic));
        message.setBody(play.body(label));
        message.setFlag(step.flag);
        if (!step.tag.isEmpty()) {
            message.setTags(Order.expand(step.tag));
        }
        if (!step.keys.isEmpty()) {
            message.setKeys(step.keys.stream().map(Order::expand).toList());
        }
        Play.properties(step).forEach((name, value) -> MessageAccessor.putProperty(message, name, value));
        if (step.priority != null) {
            MessageAccessor.putProperty(message, "_SYS_MSG_PRIORITY_", step.priority.toString());
        }
        if (!step.liteTopic.isEmpty()) {
            MessageAccessor.putProperty(message, LITE_TOPIC, step.liteTopic);
        }
        if (step.level != 0) {
            message.setDelayTimeLevel(step.level);
        }
        switch (step.timer) {
            case "at" -> message.setDeliverTimeMs(play.schedule(step));
            case "ms" -> message.setDelayTimeMs(step.delayMs);
            case "seconds" -> message.setDelayTimeSec(step.delayMs / 1000);
            default -> {
                return message;
            }
        }
        play.schedule(step);
        return message;
    }

    void send(Order.Step step) throws MQClientException {
        if (step.how.equals("transaction") && transactional == null) {
            transactional = startTransactional("sender");
            if (play.order.scenario.peer) {
                startTransactional("peer");
            }
        }
        List<Message> messages = new ArrayList<>();
        for (int i = 0; i < step.count; i++) {
            messages.add(fill(new Message(), step, step.label + "." + i));
        }
        if (messages.isEmpty()) {
            messages.add(fill(objects.getOrDefault(step.again, new Message()), step, step.label));
            objects.put(step.label, messages.get(0));
        }
        SendResult result = report("sender", step.label, messages, () -> transmit(step, messages));
        if (result != null && step.cancel.equals("recall")) {
            play.cancel(step, () -> plain.recallMessage(play.name(step.topic), result.getRecallHandle()));
        } else if (result != null && step.cancel.equals("key")) {
            var cancellation = new Message(play.name(step.topic), play.body("cancellation"));
            cancellation.setDeliverTimeMs(messages.get(0).getDeliverTimeMs());
            MessageAccessor.putProperty(cancellation, "TIMER_DEL_UNIQKEY", result.getMsgId());
            play.cancel(step, () -> plain.send(cancellation));
        }
    }

    private SendResult transmit(Order.Step step, List<Message> messages) throws Exception {
        Message message = messages.get(0);
        switch (step.how) {
            case "transaction":
                return transactional.sendMessageInTransaction(message, step);
            case "batch":
                return plain.send(messages);
            case "oneway":
                plain.sendOneway(message);
                return null;
            case "async":
                return sendAsync(message);
            default:
                if (step.orderKey.isEmpty()) {
                    return plain.send(message);
                }
                return plain.send(message, (queues, m, key) -> queues.get(Math.floorMod(key.hashCode(), queues.size())),
                    step.orderKey);
        }
    }

    private SendResult sendAsync(Message message) throws Exception {
        var answer = new CompletableFuture<SendResult>();
        plain.send(message, new SendCallback() {
            @Override
            public void onSuccess(SendResult result) {
                answer.complete(result);
            }

            @Override
            public void onException(Throwable e) {
                answer.completeExceptionally(e);
            }
        });
        return answer.get();
    }

    /** Sends, reports the result, and returns it if there is one. */
    private SendResult report(String who, String label, List<Message> messages, Send send) {
        Map<String, String> values = new HashMap<>(Map.of("result", "OK"));
        SendResult result = null;
        try {
            result = send.run();
        } catch (Exception e) {
            values.putAll(Map.of("result", Play.failure(e), "text", Play.text(e)));
        }
        if (messages.size() <= Play.BULK) {
            values.put("ids", String.join(",", messages.stream().map(MessageClientIDSetter::getUniqID).toList()));
        }
        if (result != null) {
            values.put("status", result.getSendStatus().name());
            values.put("transaction id", result.getTransactionId());
            values.put("recall handle", result.getRecallHandle() == null ? null : "present");
            values.put("records", messages.size() <= Play.BULK ? result.getOffsetMsgId() : null);
        }
        play.say("send", who, label, values);
        return result;
    }

    private static Map<String, String> values(MessageExt message) {
        Map<String, String> values = new HashMap<>();
        message.getProperties().forEach((name, value) -> values.put("property " + name, value));
        values.put("topic", message.getTopic());
        values.put("id", message.getMsgId());
        values.put("transaction id", message.getTransactionId());
        values.put("flag", String.valueOf(message.getFlag()));
        values.put("record", String.format("%016X", message.getCommitLogOffset()));
        return values;
    }

    void consume(Order.Consumer c) throws MQClientException {
        if (!c.relay.isEmpty()) {
            relay = start(new DefaultMQProducer(play.name("relays")), c.name);
        }
        if (c.kind.equals("pull")) {
            pull(c);
            return;
        }
        var consumer = new DefaultMQPushConsumer(play.name(c.name));
        configure(consumer, c.relay.isEmpty() ? "sender" : c.name);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setConsumeThreadMin(4);
        consumer.setMaxReconsumeTimes(c.retries);
        consumer.setSuspendCurrentQueueTimeMillis(100);
        consumer.setPullBatchSize(c.batch);
        consumer.setMessageModel(c.kind.equals("broadcast") ? MessageModel.BROADCASTING : MessageModel.CLUSTERING);
        consumer.subscribe(play.name(c.topic), selector(c));
        if (c.kind.equals("orderly")) {
            consumer.registerMessageListener((MessageListenerOrderly) (messages, context) ->
                listen(c, messages.get(0)) ? ConsumeOrderlyStatus.SUCCESS
                    : ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT);
        } else {
            consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                context.setDelayLevelWhenNextConsume(c.failure.equals("gives up") ? -1 : 0);
                return listen(c, messages.get(0)) ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS
                    : ConsumeConcurrentlyStatus.RECONSUME_LATER;
            });
        }
        play.own(consumer::shutdown);
        consumer.start();
    }

    private static MessageSelector selector(Order.Consumer c) {
        String expression = Order.expand(c.tags + c.sql);
        return c.sql.isEmpty() ? MessageSelector.byTag(expression) : MessageSelector.bySql(expression);
    }

    private void pull(Order.Consumer c) throws MQClientException {
        var consumer = new DefaultLitePullConsumer(play.name(c.name));
        configure(consumer, c.relay.isEmpty() ? "sender" : c.name);
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setPullThreadNums(4);
        consumer.setPullBatchSize(c.batch);
        consumer.subscribe(play.name(c.topic), selector(c));
        play.own(consumer::shutdown);
        consumer.start();
        Parity.THREADS.execute(() -> {
            while (play.pause(0)) {
                play.attempt(c.name, "", "poll", () -> consumer.poll(POLL_MS).forEach(message -> listen(c, message)));
            }
        });
    }

    private boolean listen(Order.Consumer c, MessageExt message) {
        String label = Play.label(message.getBody());
        boolean done = play.listen(c, message.getBody(), message.getReconsumeTimes() + 1, values(message));
        if (done && !c.relay.isEmpty() && !label.equals(Play.HELLO)) {
            sendOn(c, label, message);
        }
        return done;
    }

    private void sendOn(Order.Consumer c, String label, MessageExt consumed) {
        Message message = c.relay.equals("copy") ? new Message(null, consumed.getTags(), consumed.getBody()) : consumed;
        if (c.relay.equals("later") && postponed.merge(label, 1, Integer::sum) <= LATER_TIMES) {
            message.setDelayTimeLevel(1);
        } else {
            message.setTopic(play.name("out"));
        }
        report(c.name, label, List.of(message), () -> relay.send(message));
    }

    /** Reads the dead letters of a group. Only the old pull consumer can start before their topic exists. */
    @SuppressWarnings("deprecation")
    void readDeadLetters(Order.Consumer c) throws MQClientException {
        var reader = new org.apache.rocketmq.client.consumer.DefaultMQPullConsumer(play.name("dead-" + c.name));
        configure(reader, "sender");
        play.own(reader::shutdown);
        reader.start();
        Parity.THREADS.execute(() -> {
            long offset = 0;
            var queue = new MessageQueue("%DLQ%" + play.name(c.name), "broker-a", 0);
            while (play.pause(POLL_MS)) {
                try {
                    if (play.failed.contains(c.name)) {
                        offset = reportDeadLetters(c, reader.pull(queue, "*", offset, 32));
                    }
                } catch (Exception e) {
                    continue; // the topic comes with the first dead letter
                }
            }
        });
    }

    /** Returns the offset of the next pull. */
    private long reportDeadLetters(Order.Consumer c, PullResult found) {
        for (MessageExt message : Objects.requireNonNullElse(found.getMsgFoundList(), List.<MessageExt>of())) {
            Map<String, String> values = values(message);
            values.put("reconsume times", String.valueOf(message.getReconsumeTimes()));
            play.say("dead letter", c.name, Play.label(message.getBody()), values);
        }
        return found.getNextBeginOffset();
    }
}
