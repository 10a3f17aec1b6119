import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.Callable;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.FilterExpressionType;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumerBuilder;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.Message;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.SendReceipt;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;
import org.apache.rocketmq.client.java.impl.producer.SendReceiptImpl;

/** The part of a play that uses the gRPC client. */
final class GrpcClients {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    private static final Duration POLLING_TIME = Duration.ofSeconds(5);
    private static final Duration RETRY_PAUSE = Duration.ofSeconds(1);
    private static final int START_TRIES = 4;

    private final Play play;
    private final Map<String, Message> objects = new HashMap<>();
    private Producer sender;
    private Producer relay;

    private interface Send {
        SendReceipt run() throws Exception;
    }

    GrpcClients(Play play) {
        this.play = play;
    }

    private ClientConfiguration configuration() {
        return ClientConfiguration.newBuilder().setEndpoints(play.order.endpoint).enableSsl(false)
            .setRequestTimeout(Duration.ofMillis(Play.PATIENCE_MS / 3)).build();
    }

    /** The client gives its first connection and settings 3 s, which a busy machine can exceed with either server. */
    <C extends AutoCloseable> C start(Callable<C> builder) throws Exception {
        for (int tries = 1;; tries++) {
            try {
                C client = builder.call();
                play.own(client);
                return client;
            } catch (IllegalStateException e) {
                if (tries == START_TRIES || Play.failure(e).startsWith("code")) {
                    throw e;
                }
                System.err.println(play.order.play + " starts a client again after " + Play.text(e));
            }
        }
    }

    private Producer producer(String instance, String topic) throws Exception {
        return start(PROVIDER.newProducerBuilder().setClientConfiguration(configuration())
            .setTopics(play.name(topic))
            .setTransactionChecker(message -> switch (play.database.check(instance, body(message), values(message))) {
                case Database.COMMIT -> TransactionResolution.COMMIT;
                case Database.ROLLBACK -> TransactionResolution.ROLLBACK;
                default -> TransactionResolution.UNKNOWN;
            })::build);
    }

    private Message build(Order.Step step) {
        MessageBuilder builder = PROVIDER.newMessageBuilder().setTopic(play.name(step.topic))
            .setBody(play.body(step.label)).setKeys(step.keys.stream().map(Order::expand).toArray(String[]::new));
        Play.properties(step).forEach(builder::addProperty);
        if (!step.tag.isEmpty()) {
            builder.setTag(Order.expand(step.tag));
        }
        if (!step.orderKey.isEmpty()) {
            builder.setMessageGroup(Order.expand(step.orderKey));
        }
        if (step.priority != null) {
            builder.setPriority(step.priority);
        }
        if (!step.liteTopic.isEmpty()) {
            builder.setLiteTopic(Order.expand(step.liteTopic));
        }
        if (!step.timer.isEmpty()) {
            builder.setDeliveryTimestamp(play.schedule(step));
        }
        return builder.build();
    }

    void send(Order.Step step) throws Exception {
        if (sender == null) {
            sender = producer("sender", "in");
            if (play.order.scenario.peer) {
                producer("peer", "in");
            }
        }
        Transaction transaction = step.how.equals("transaction") ? sender.beginTransaction() : null;
        SendReceipt receipt = report("sender", step.label, () -> {
            // A message cannot be changed, so only a step with the same label has the same object.
            Message message = objects.computeIfAbsent(step.label, label -> build(step));
            if (transaction != null) {
                return sender.send(message, transaction);
            }
            return step.how.equals("async") ? sender.sendAsync(message).get() : sender.send(message);
        });
        if (receipt != null && !step.cancel.isEmpty()) {
            String handle = ((SendReceiptImpl) receipt).getRecallHandle();
            play.cancel(step, () -> sender.recallMessage(play.name(step.topic), handle));
        }
        if (receipt != null && transaction != null) {
            String outcome = play.database.execute(step);
            if (outcome.equals(Database.COMMIT) || outcome.equals(Database.ROLLBACK)) {
                play.attempt("sender", step.label, outcome,
                    outcome.equals(Database.COMMIT) ? transaction::commit : transaction::rollback);
            }
        }
    }

    /** Sends, reports the result, and returns it if there is one. */
    private SendReceipt report(String who, String label, Send send) {
        try {
            SendReceipt receipt = send.run();
            play.say("send", who, label, Map.of("result", "OK", "ids", receipt.getMessageId().toString()));
            return receipt;
        } catch (Exception e) {
            play.say("send", who, label, Map.of("result", Play.failure(e), "text", Play.text(e)));
            return null;
        }
    }

    static byte[] body(MessageView message) {
        var buffer = message.getBody();
        byte[] body = new byte[buffer.remaining()];
        buffer.get(body);
        return body;
    }

    static Map<String, String> values(MessageView message) {
        Map<String, String> values = new HashMap<>();
        message.getProperties().forEach((name, value) -> values.put("property " + name, value));
        values.put("topic", message.getTopic());
        values.put("id", message.getMessageId().toString());
        values.put("tag", message.getTag().orElse(null));
        values.put("keys", message.getKeys().toString());
        values.put("message group", message.getMessageGroup().orElse(null));
        values.put("lite topic", message.getLiteTopic().orElse(null));
        values.put("priority", message.getPriority().map(String::valueOf).orElse(null));
        values.put("delivery time", message.getDeliveryTimestamp().map(time -> "present").orElse(null));
        return values;
    }

    void consume(Order.Consumer c) throws Exception {
        if (!c.relay.isEmpty()) {
            relay = producer(c.name, "out");
        }
        if (c.kind.equals("grpc-lite")) {
            consumeLite(c);
            return;
        }
        var subscriptions = Map.of(play.name(c.topic), new FilterExpression(Order.expand(c.tags + c.sql),
            c.sql.isEmpty() ? FilterExpressionType.TAG : FilterExpressionType.SQL92));
        if (!c.kind.equals("grpc-simple")) {
            start(PROVIDER.newPushConsumerBuilder().setClientConfiguration(configuration())
                .setConsumerGroup(play.name(c.name)).setSubscriptionExpressions(subscriptions)
                .setConsumptionThreadCount(4)
                .setMessageListener(message -> listen(c, message) ? ConsumeResult.SUCCESS : ConsumeResult.FAILURE)
                ::build);
            return;
        }
        SimpleConsumer consumer = start(PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(configuration())
            .setConsumerGroup(play.name(c.name)).setSubscriptionExpressions(subscriptions)
            .setAwaitDuration(POLLING_TIME)::build);
        Parity.THREADS.execute(() -> {
            boolean received = true;
            while (play.pause(received ? 0 : RETRY_PAUSE.toMillis())) {
                received = play.attempt(c.name, "", "receive", () -> receive(c, consumer));
            }
        });
    }

    LitePushConsumerBuilder liteBuilder(Order.Consumer c) {
        return PROVIDER.newLitePushConsumerBuilder().setClientConfiguration(configuration())
            .setConsumerGroup(play.name(c.name)).bindTopic(play.name(c.topic)).setConsumptionThreadCount(4);
    }

    private void consumeLite(Order.Consumer c) throws Exception {
        LitePushConsumer consumer = start(liteBuilder(c)
            .setMessageListener(message -> listen(c, message) ? ConsumeResult.SUCCESS : ConsumeResult.FAILURE)
            ::build);
        if (!c.model.equals("wildcard")) {
            consumer.subscribeLite(Play.HELLO);
        }
        for (String liteTopic : c.liteTopics) {
            consumer.subscribeLite(liteTopic);
        }
    }

    private void receive(Order.Consumer c, SimpleConsumer consumer) throws ClientException {
        for (MessageView message : consumer.receive(c.batch, Duration.ofMillis(c.invisibleMs))) {
            String label = Play.label(body(message));
            if (listen(c, message)) {
                play.attempt(c.name, label, "acknowledge", () -> consumer.ack(message));
            } else {
                play.attempt(c.name, label, "put off", () -> consumer.changeInvisibleDuration(message, RETRY_PAUSE));
            }
        }
    }

    private boolean listen(Order.Consumer c, MessageView message) {
        byte[] body = body(message);
        boolean done = play.listen(c, body, message.getDeliveryAttempt(), values(message));
        if (done && !c.relay.isEmpty() && !Play.label(body).equals(Play.HELLO)) {
            report(c.name, Play.label(body), () -> {
                MessageBuilder copy = PROVIDER.newMessageBuilder().setTopic(play.name("out")).setBody(body)
                    .setKeys(message.getKeys().toArray(String[]::new));
                message.getTag().ifPresent(copy::setTag);
                return relay.send(copy.build());
            });
        }
        return done;
    }
}
