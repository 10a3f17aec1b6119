import java.io.IOException;
import java.nio.charset.StandardCharsets;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Function;
import java.util.function.Supplier;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.message.Message;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;

/** The gRPC client for Transactions.java. It repeats an outcome that is not confirmed. */
record SteadyTransactions(ClientServiceProvider provider, ClientConfiguration configuration)
    implements Transactions.Client<Message> {
    private static final int TRIES = 20;
    private static final long PAUSE_NANOS = 1_000_000_000;

    @Override
    public Transactions.Sender<Message> start(Function<String, Transactions.Outcome> checker) throws ClientException {
        return new Sender(provider.newProducerBuilder().setClientConfiguration(configuration)
            .setTopics(Transactions.topics().toArray(String[]::new))
            .setTransactionChecker(m -> TransactionResolution.valueOf(
                checker.apply(StandardCharsets.UTF_8.decode(m.getBody()).toString()).name()))
            .build());
    }

    @Override
    public Message message(Message earlier, String topic, String key, String body) {
        MessageBuilder m = provider.newMessageBuilder().setTopic(topic).setBody(body.getBytes(StandardCharsets.UTF_8));
        return (key == null ? m : m.addProperty("DEDUP_KEY", key)).build();
    }

    private record Sender(Producer producer) implements Transactions.Sender<Message> {
        @Override
        public boolean send(Message message, Supplier<Transactions.Outcome> local) {
            Transaction transaction;
            try {
                transaction = producer.beginTransaction();
                producer.send(message, transaction);
            } catch (ClientException | RuntimeException e) {
                System.err.println("a half message: " + e);
                return false;
            }
            Transactions.Outcome outcome = local.get();
            for (int i = 0; i < TRIES && outcome != Transactions.Outcome.UNKNOWN; i++) {
                try {
                    if (outcome == Transactions.Outcome.COMMIT) {
                        transaction.commit();
                    } else {
                        transaction.rollback();
                    }
                    return true;
                } catch (ClientException | RuntimeException e) {
                    System.err.println(outcome + ": " + e);
                    LockSupport.parkNanos(PAUSE_NANOS);
                }
            }
            return false;
        }

        @Override
        public void close() throws IOException {
            producer.close();
        }
    }
}
