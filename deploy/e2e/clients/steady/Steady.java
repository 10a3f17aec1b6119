import java.io.BufferedReader;
import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.locks.LockSupport;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientException;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.StaticSessionCredentialsProvider;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.FilterExpression;
import org.apache.rocketmq.client.apis.consumer.SimpleConsumer;
import org.apache.rocketmq.client.apis.message.MessageBuilder;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.Producer;
import org.apache.rocketmq.client.apis.producer.Transaction;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;

/**
 * The same program as steady.py, but it leaves open transactions to the checks. With STEADY_SLOW in the environment, a
 * push consumer has one thread and a small cache. With STEADY_TOPICS it sends to the topics of that list, and each
 * stream has a thread of its own. A stream whose name ends with -async, -fifo or -tx is sent that way. Lines for the
 * topics in STEADY_TRANSACTIONS go to Transactions.java.
 *
 * <p>The line "TOPIC STREAM 0 join GROUP" starts a further client, which has the stream's name and connections of its
 * own. That client sends the stream, and consumes the topic as a member of the group.
 */
public class Steady {
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    private static final String NAME = "java";
    private static final Map<String, Producer> JOINED = new ConcurrentHashMap<>();
    private static FileOutputStream history;

    private Steady() {}

    public static void main(String[] args) throws Exception {
        // After a failed start, the client's threads would keep the JVM alive, and the harness would wait in vain.
        Thread.currentThread().setUncaughtExceptionHandler((thread, failure) -> {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        history = new FileOutputStream(args[1], true);
        boolean tls = System.getenv("TANDEM_TLS") != null;
        var options = ClientConfiguration.newBuilder().setEndpoints(args[0]).enableSsl(tls);
        String key = System.getenv("TANDEM_ACCESS_KEY"), secret = System.getenv("TANDEM_SECRET_KEY");
        if (key != null) {
            options.setCredentialProvider(new StaticSessionCredentialsProvider(key, secret));
        }
        ClientConfiguration c = options.build();
        for (int i = 2; i < args.length; i++) {
            String[] words = args[i].split(":");
            consume(c, NAME, words[0], Map.of(words[1], new FilterExpression(words[2])));
        }
        String topics = System.getenv("STEADY_TOPICS");
        Producer producer = PROVIDER.newProducerBuilder().setClientConfiguration(c)
            .setTopics((topics == null ? "normal,fifo,tx" : topics).split(","))
            .setTransactionChecker(Steady::check).build();
        var transactions = Transactions.topics().isEmpty()
            ? null : new Transactions<>(new SteadyTransactions(PROVIDER, c), Steady::note);
        Map<String, ExecutorService> senders = new HashMap<>();
        new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8)).lines().forEach(line -> {
            String[] body = line.split(" ");
            if (Transactions.topics().contains(body[0])) {
                transactions.begin(line);
                return;
            }
            if (body[3].equals("join")) {
                senders.put(body[1], Executors.newSingleThreadExecutor());
                senders.get(body[1]).execute(() -> join(c, body));
                return;
            }
            String sender = body[topics != null || senders.containsKey(body[1]) ? 1 : 0];
            senders.computeIfAbsent(sender, t -> Executors.newSingleThreadExecutor())
                .execute(() -> send(JOINED.getOrDefault(body[1], producer), line, body));
        });
        Runtime.getRuntime().halt(0);
    }

    private static void join(ClientConfiguration c, String[] body) {
        try {
            consume(c, body[1], body[4], Map.of(body[0], FilterExpression.SUB_ALL));
            JOINED.put(body[1], PROVIDER.newProducerBuilder().setClientConfiguration(c).build());
        } catch (ClientException | RuntimeException e) {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    private static void consume(ClientConfiguration c, String name, String group, Map<String, FilterExpression> topics)
        throws ClientException {
        if (!group.equals("simple")) {
            var push = PROVIDER.newPushConsumerBuilder();
            if (System.getenv("STEADY_SLOW") != null) {
                push.setConsumptionThreadCount(1).setMaxCacheMessageCount(32);
            }
            push.setClientConfiguration(c).setConsumerGroup(group).setSubscriptionExpressions(topics)
                .setMessageListener(m -> work(name, group, m) ? ConsumeResult.SUCCESS : ConsumeResult.FAILURE).build();
            return;
        }
        SimpleConsumer simple = PROVIDER.newSimpleConsumerBuilder().setClientConfiguration(c).setConsumerGroup(group)
            .setAwaitDuration(Duration.ofSeconds(5)).setSubscriptionExpressions(topics).build();
        for (int i = 0; i < 2; i++) {
            new Thread(() -> receive(simple)).start();
        }
    }

    private static TransactionResolution check(MessageView m) {
        String[] body = words(m);
        if (!body[1].contains("java")) {
            return TransactionResolution.UNKNOWN;
        }
        return body[3].equals("rollback") ? TransactionResolution.ROLLBACK : TransactionResolution.COMMIT;
    }

    private static void send(Producer producer, String line, String[] body) {
        String kind = body[3];
        if (kind.equals("mark")) {
            note("marked", "-", body);
            return;
        }
        MessageBuilder m = PROVIDER.newMessageBuilder().setTopic(body[0]).setTag(kind)
            .setBody(line.getBytes(StandardCharsets.UTF_8));
        if (body[0].equals("fifo") || body[1].endsWith("-fifo")) {
            m.setMessageGroup(body[1]);
        }
        if (kind.equals("delayed")) {
            m.setDeliveryTimestamp(System.currentTimeMillis() + 8000);
        }
        if (body[1].endsWith("-async")) {
            producer.sendAsync(m.build()).whenComplete((receipt, e) -> note(e == null ? "sent" : "unsent", "-", body));
            return;
        }
        String result = "unsent";
        try {
            if (!body[0].equals("tx") && !body[1].endsWith("-tx")) {
                producer.send(m.build());
                result = "sent";
                return;
            }
            Transaction transaction = producer.beginTransaction();
            producer.send(m.build(), transaction);
            result = "sent";
            if (kind.equals("rollback")) {
                transaction.rollback();
            } else if (!kind.equals("open")) {
                transaction.commit();
            }
        } catch (ClientException | RuntimeException e) {
            System.err.println(body[1] + " " + body[2] + ": " + e);
        } finally {
            note(result, "-", body);
        }
    }

    private static void receive(SimpleConsumer simple) {
        while (true) {
            try {
                for (MessageView m : simple.receive(8, Duration.ofSeconds(10))) {
                    if (!work(NAME, "simple", m)) {
                        break;
                    }
                    simple.ack(m);
                }
            } catch (ClientException | RuntimeException e) {
                System.err.println("simple: " + e);
                LockSupport.parkNanos(200_000_000);
            }
        }
    }

    private static String[] words(MessageView m) {
        var body = m.getBody();
        byte[] bytes = new byte[body.remaining()];
        body.get(bytes); // a decoder would read this buffer byte by byte
        return new String(bytes, StandardCharsets.UTF_8).split(" ");
    }

    private static boolean work(String name, String group, MessageView m) {
        String[] body = words(m);
        noteAs(name, "began", group, body);
        try {
            Thread.sleep(Long.parseLong(body[4]));
            boolean fails = body[3].equals("poison")
                || body[3].equals("flaky") && new File("met-" + group + "-" + body[1] + "-" + body[2]).createNewFile();
            noteAs(name, fails ? "failed" : "consumed", group, body);
            return !fails;
        } catch (InterruptedException | IOException e) {
            throw new IllegalStateException(e);
        }
    }

    private static void note(String what, String group, String[] body) {
        noteAs(JOINED.containsKey(body[1]) ? body[1] : NAME, what, group, body);
    }

    private static void noteAs(String name, String what, String group, String[] body) {
        String line = String.join(" ", Long.toString(System.currentTimeMillis()), name, what, group, body[1], body[2]);
        try {
            history.write((line + "\n").getBytes(StandardCharsets.UTF_8));
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
