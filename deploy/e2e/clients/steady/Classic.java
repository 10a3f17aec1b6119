import java.io.BufferedReader;
import java.io.File;
import java.io.FileOutputStream;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import org.apache.rocketmq.acl.common.AclClientRPCHook;
import org.apache.rocketmq.acl.common.SessionCredentials;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeOrderlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.consumer.listener.MessageListenerOrderly;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.exception.MQClientException;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendCallback;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.SendStatus;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.RPCHook;

/**
 * Steady.java for the classic client. The groups of the topic fifo are orderly, and a stream whose name ends with
 * -oneway or -batch is sent that way too. Its timeouts are the defaults.
 */
public class Classic implements TransactionListener {
    private static final String NAME = "classic";
    private static final int RETRIES = 3;
    private static final int BATCH_SIZE = 3;
    private static final ThreadLocal<List<Message>> BATCH = ThreadLocal.withInitial(ArrayList::new);
    private static final Map<String, TransactionMQProducer> JOINED = new ConcurrentHashMap<>();
    private static FileOutputStream history;

    private Classic() {}

    public static void main(String[] args) throws Exception {
        // After a failed start, the client's threads would keep the JVM alive, and the harness would wait in vain.
        Thread.currentThread().setUncaughtExceptionHandler((thread, failure) -> {
            failure.printStackTrace();
            Runtime.getRuntime().halt(1);
        });
        history = new FileOutputStream(args[1], true);
        for (int i = 2; i < args.length; i++) {
            String[] words = args[i].split(":");
            consume(args[0], NAME, words[0], words[1], words[2]);
        }
        TransactionMQProducer producer = produce(args[0]);
        var transactions = Transactions.topics().isEmpty()
            ? null : new Transactions<>(new ClassicTransactions(args[0]), Classic::note);
        note("started", "-", new String[] {"-", "-", "0"});
        boolean byStream = System.getenv("STEADY_TOPICS") != null;
        Map<String, ExecutorService> senders = new HashMap<>();
        new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8)).lines().forEach(line -> {
            String[] body = line.split(" ");
            if (Transactions.topics().contains(body[0])) {
                transactions.begin(line);
                return;
            }
            if (body[3].equals("join")) {
                senders.put(body[1], Executors.newSingleThreadExecutor());
                senders.get(body[1]).execute(() -> join(args[0], body));
                return;
            }
            String sender = body[byStream || senders.containsKey(body[1]) ? 1 : 0];
            senders.computeIfAbsent(sender, t -> Executors.newSingleThreadExecutor())
                .execute(() -> send(JOINED.getOrDefault(body[1], producer), line, body));
        });
        Runtime.getRuntime().halt(0);
    }

    private static TransactionMQProducer produce(String address) throws MQClientException {
        TransactionMQProducer producer = new TransactionMQProducer(NAME, account());
        producer.setNamesrvAddr(address);
        producer.setTransactionListener(new Classic());
        producer.setCompressMsgBodyOverHowmuch(1 << 20); // the account reads the stored bodies
        producer.start();
        return producer;
    }

    private static void join(String address, String[] body) {
        try {
            consume(address, body[1], body[4], body[0], "*");
            JOINED.put(body[1], produce(address));
        } catch (MQClientException e) {
            e.printStackTrace();
            Runtime.getRuntime().halt(1);
        }
    }

    /** Signs requests with the account in the environment; null without one. */
    private static RPCHook account() {
        String key = System.getenv("TANDEM_ACCESS_KEY"), secret = System.getenv("TANDEM_SECRET_KEY");
        return key == null ? null : new AclClientRPCHook(new SessionCredentials(key, secret));
    }

    private static void consume(String address, String name, String group, String topic, String tags)
        throws MQClientException {
        DefaultMQPushConsumer c = new DefaultMQPushConsumer(group, account(), new AllocateMessageQueueAveragely());
        c.setNamesrvAddr(address);
        c.setMaxReconsumeTimes(RETRIES);
        c.subscribe(topic, tags);
        if (System.getenv("STEADY_SLOW") != null) {
            c.setConsumeThreadMin(1);
            c.setPullThresholdForQueue(8);
        }
        if (topic.equals("fifo")) {
            c.registerMessageListener((MessageListenerOrderly) (messages, context) -> work(name, group, messages.get(0))
                ? ConsumeOrderlyStatus.SUCCESS : ConsumeOrderlyStatus.SUSPEND_CURRENT_QUEUE_A_MOMENT);
        } else {
            c.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
                context.setDelayLevelWhenNextConsume(1);
                return work(name, group, messages.get(0))
                    ? ConsumeConcurrentlyStatus.CONSUME_SUCCESS : ConsumeConcurrentlyStatus.RECONSUME_LATER;
            });
        }
        c.start();
    }

    @Override
    public LocalTransactionState executeLocalTransaction(Message m, Object argument) {
        return m.getTags().equals("open") ? LocalTransactionState.UNKNOW : outcome(m);
    }

    @Override
    public LocalTransactionState checkLocalTransaction(MessageExt m) {
        return outcome(m);
    }

    private static LocalTransactionState outcome(Message m) {
        return m.getTags().equals("rollback")
            ? LocalTransactionState.ROLLBACK_MESSAGE : LocalTransactionState.COMMIT_MESSAGE;
    }

    private static void send(TransactionMQProducer producer, String line, String[] body) {
        if (body[3].equals("mark")) {
            note("marked", "-", body);
            return;
        }
        Message m = new Message(body[0], body[3], line.getBytes(StandardCharsets.UTF_8));
        if (body[3].equals("delayed")) {
            m.setDelayTimeLevel(2);
        }
        if (body[1].endsWith("-batch")) {
            addToBatch(producer, m);
            return;
        }
        SendCallback outcome = new SendCallback() {
            @Override
            public void onSuccess(SendResult result) {
                note(result.getSendStatus() == SendStatus.SEND_OK ? "sent" : "unsent", "-", body);
            }

            @Override
            public void onException(Throwable e) {
                System.err.println(body[1] + " " + body[2] + ": " + e);
                note("unsent", "-", body);
            }
        };
        try {
            if (body[1].endsWith("-oneway")) {
                producer.sendOneway(m);
                note("sent", "-", body);
                return;
            }
            if (body[1].endsWith("-async")) {
                producer.send(m, outcome);
                return;
            }
            String way = body[1].endsWith("-tx") ? "tx" : body[1].endsWith("-fifo") ? "fifo" : body[0];
            SendResult result = switch (way) {
                case "tx" -> producer.sendMessageInTransaction(m, null);
                case "fifo" -> {
                    m.getProperties().put("__SHARDINGKEY", body[1]); // the message group of gRPC
                    yield producer.send(m, (all, x, y) -> all.get(Math.floorMod(body[1].hashCode(), all.size())), null);
                }
                default -> producer.send(m);
            };
            outcome.onSuccess(result);
        } catch (Exception e) {
            outcome.onException(e);
        }
    }

    /** Sends the batch of this thread's stream when it is full. */
    private static void addToBatch(TransactionMQProducer producer, Message m) {
        List<Message> batch = BATCH.get();
        batch.add(m);
        if (batch.size() < BATCH_SIZE) {
            return;
        }
        BATCH.remove();
        boolean sent = false;
        try {
            sent = producer.send(batch).getSendStatus() == SendStatus.SEND_OK;
        } catch (Exception e) {
            System.err.println("a batch: " + e);
        }
        for (Message one : batch) {
            note(sent ? "sent" : "unsent", "-", new String(one.getBody(), StandardCharsets.UTF_8).split(" "));
        }
    }

    private static boolean work(String name, String group, MessageExt m) {
        String[] body = new String(m.getBody(), StandardCharsets.UTF_8).split(" ");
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
