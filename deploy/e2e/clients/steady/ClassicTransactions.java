import java.nio.charset.StandardCharsets;
import java.util.function.Function;
import java.util.function.Supplier;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;

/** The classic client for Transactions.java. Its outcomes are one-way, so none is ever confirmed. */
record ClassicTransactions(String nameServer) implements Transactions.Client<Message> {
    @Override
    public Transactions.Sender<Message> start(Function<String, Transactions.Outcome> checker) throws MQClientException {
        Sender sender = new Sender(new TransactionMQProducer("transactions"), checker);
        sender.producer.setNamesrvAddr(nameServer);
        sender.producer.setTransactionListener(sender);
        sender.producer.start();
        return sender;
    }

    @Override
    public Message message(Message earlier, String topic, String key, String body) {
        Message m = earlier == null ? new Message() : earlier;
        m.setTopic(topic);
        m.setBody(body.getBytes(StandardCharsets.UTF_8));
        if (key != null) {
            m.putUserProperty("DEDUP_KEY", key);
        }
        return m;
    }

    private record Sender(TransactionMQProducer producer, Function<String, Transactions.Outcome> checker)
        implements Transactions.Sender<Message>, TransactionListener {
        @Override
        public boolean send(Message message, Supplier<Transactions.Outcome> local) {
            try {
                producer.sendMessageInTransaction(message, local);
            } catch (MQClientException e) {
                System.err.println("a half message: " + e);
            }
            return false;
        }

        @Override
        public LocalTransactionState executeLocalTransaction(Message m, Object local) {
            return state((Transactions.Outcome) ((Supplier<?>) local).get());
        }

        @Override
        public LocalTransactionState checkLocalTransaction(MessageExt m) {
            return state(checker.apply(new String(m.getBody(), StandardCharsets.UTF_8)));
        }

        private static LocalTransactionState state(Transactions.Outcome outcome) {
            return switch (outcome) {
                case COMMIT -> LocalTransactionState.COMMIT_MESSAGE;
                case ROLLBACK -> LocalTransactionState.ROLLBACK_MESSAGE;
                case UNKNOWN -> LocalTransactionState.UNKNOW;
            };
        }

        @Override
        public void close() {
            producer.shutdown();
        }
    }
}
