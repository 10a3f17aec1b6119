import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Map;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.client.producer.LocalTransactionState;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.client.producer.TransactionListener;
import org.apache.rocketmq.client.producer.TransactionMQProducer;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageDecoder;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/**
 * RocketMQ's own client for messages that wait, driven as Client is. Each message has a key.
 *
 *   level KEY LEVEL      sends a message with a delay level, which may be 0
 *   retry KEY LEVEL      sends a message to another topic, and returns it as a consumer that has failed
 *   timer KEY MILLIS     sends a timed message
 *   recall KEY MILLIS    and recalls it
 *   half KEY OUTCOME     sends a half message and commits (1), rolls back (2) or leaves it open (0)
 *   read TOPIC           prints key and store time of each message
 *
 * A check of a transaction is answered with a commit unless the key contains "never".
 */
@SuppressWarnings("deprecation")
public class Waiting {
    private static final String TOPIC = "Waiting";
    private static final String GROUP = "waiting";
    private static final int TIMEOUT_MILLIS = 15_000;
    private static final int SEND_BACK = 36;
    private static final LocalTransactionState[] OUTCOMES = {
        LocalTransactionState.UNKNOW, LocalTransactionState.COMMIT_MESSAGE, LocalTransactionState.ROLLBACK_MESSAGE};

    private static final TransactionMQProducer producer = new TransactionMQProducer(GROUP);
    private static final DefaultMQPullConsumer consumer = new DefaultMQPullConsumer(GROUP);

    public static void main(String[] args) throws Exception {
        for (ClientConfig c : new ClientConfig[] {producer, consumer}) {
            c.setNamesrvAddr(args[0]);
            c.setMqClientApiTimeout(TIMEOUT_MILLIS);
            c.setPollNameServerInterval(1000); // the next broker has another port
            c.setHeartbeatBrokerInterval(1000);
        }
        producer.setSendMsgTimeout(TIMEOUT_MILLIS);
        producer.setDefaultTopicQueueNums(1);
        producer.setTransactionListener(new TransactionListener() {
            @Override
            public LocalTransactionState executeLocalTransaction(Message m, Object outcome) {
                return (LocalTransactionState) outcome;
            }

            @Override
            public LocalTransactionState checkLocalTransaction(MessageExt m) {
                return OUTCOMES[m.getKeys().contains("never") ? 2 : 1];
            }
        });
        producer.start();
        consumer.start();
        System.out.println("> ok");
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            try {
                String[] word = line.split(" ");
                if (word[0].equals("read")) {
                    read(word[1]);
                } else {
                    send(word[0], new Message(TOPIC, "", word[1], word[1].getBytes()), Integer.parseInt(word[2]));
                }
                System.out.println("> ok");
            } catch (Exception e) {
                System.out.println("> error " + (e + " " + e.getCause()).replace('\n', ' '));
            }
        }
        System.exit(0);
    }

    private static void send(String how, Message m, int n) throws Exception {
        switch (how) {
            case "level" -> {
                m.setDelayTimeLevel(n);
                producer.send(m);
            }
            case "retry" -> {
                m.setTopic("Failing");
                var id = MessageDecoder.decodeMessageId(producer.send(m).getOffsetMsgId());
                Client.ask(id.getAddress().toString().substring(1), SEND_BACK, Map.of("offset", "" + id.getOffset(),
                    "group", GROUP, "delayLevel", "" + n, "unitMode", "false", "maxReconsumeTimes", "16"));
            }
            case "timer", "recall" -> {
                m.getProperties().put("TIMER_DELIVER_MS", "" + (System.currentTimeMillis() + n));
                SendResult sent = producer.send(m);
                if (how.equals("recall")) { // by reflection, as this source is compiled for 4.9 too
                    producer.getClass().getMethod("recallMessage", String.class, String.class)
                        .invoke(producer, TOPIC, SendResult.class.getMethod("getRecallHandle").invoke(sent));
                }
            }
            case "half" -> producer.sendMessageInTransaction(m, OUTCOMES[n]);
            default -> throw new IllegalArgumentException(how);
        }
    }

    private static void read(String topic) throws Exception {
        for (MessageQueue queue : consumer.fetchSubscribeMessageQueues(topic)) {
            PullResult r = consumer.pull(queue, "*", 0, 32);
            for (; r.getPullStatus() == PullStatus.FOUND; r = consumer.pull(queue, "*", r.getNextBeginOffset(), 32)) {
                r.getMsgFoundList().forEach(m -> System.out.println("> " + m.getKeys() + " " + m.getStoreTimestamp()));
            }
        }
    }
}
