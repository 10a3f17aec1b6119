import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Queue;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentLinkedQueue;
import org.apache.rocketmq.client.ClientConfig;
import org.apache.rocketmq.client.consumer.DefaultMQPullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.PullResult;
import org.apache.rocketmq.client.consumer.PullStatus;
import org.apache.rocketmq.client.consumer.listener.ConsumeConcurrentlyStatus;
import org.apache.rocketmq.client.consumer.listener.MessageListenerConcurrently;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.TopicConfig;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/**
 * A classic application of one topic and one group, driven as Client is.
 *
 *   use ADDRESS       changes the name server
 *   topic ADDRESS     creates the topic on a broker
 *   brokers           answers the brokers in the topic's route
 *   send KEY          answers the message's id and its broker
 *   start LEVEL       starts a push consumer. It fails once on a key with "retry", which then waits for that delay
 *                     level, and makes a dead letter of a key with "dead"
 *   stop              stops it
 *   seen              prints key, id, topic and reconsume times of each delivery so far
 *   dead              prints key and id of each dead letter
 *   lag               answers the group's lag, as mqadmin computes it
 */
@SuppressWarnings("deprecation")
public class Classic {
    private static final String TOPIC = "orders";
    private static final String GROUP = "billing";
    private static final int TIMEOUT_MILLIS = 15_000;
    private static final Queue<String> seen = new ConcurrentLinkedQueue<>();

    private static String nameServer;
    private static DefaultMQProducer producer;
    private static DefaultMQAdminExt admin;
    private static DefaultMQPullConsumer reader;
    private static DefaultMQPushConsumer consumer;

    public static void main(String[] args) throws Exception {
        use(args[0]);
        System.out.println("> ok");
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            try {
                System.out.println("> ok " + run(line.split(" ")));
            } catch (Exception e) {
                System.out.println("> error " + (e + " " + e.getCause()).replace('\n', ' '));
            }
        }
        System.exit(0);
    }

    private static Object run(String[] word) throws Exception {
        switch (word[0]) {
            case "use" -> use(word[1]);
            case "topic" -> admin.createAndUpdateTopicConfig(word[1], new TopicConfig(TOPIC, 4, 4, 6));
            case "brokers" -> {
                var names = new TreeSet<String>();
                admin.examineTopicRouteInfo(TOPIC).getQueueDatas().forEach(q -> names.add(q.getBrokerName()));
                return String.join(" ", names);
            }
            case "send" -> {
                SendResult sent = producer.send(new Message(TOPIC, "", word[1], word[1].getBytes()));
                return sent.getMsgId() + " " + sent.getMessageQueue().getBrokerName();
            }
            case "start" -> start(Integer.parseInt(word[1]));
            case "stop" -> consumer.shutdown();
            case "seen" -> seen.forEach(line -> System.out.println("> " + line));
            case "dead" -> printDeadLetters();
            case "lag" -> {
                return admin.examineConsumeStats(GROUP).computeTotalDiff();
            }
            default -> throw new IllegalArgumentException(word[0]);
        }
        return "";
    }

    private static <C extends ClientConfig> C configured(C client) {
        client.setNamesrvAddr(nameServer);
        client.setMqClientApiTimeout(TIMEOUT_MILLIS);
        client.setPollNameServerInterval(1000);
        return client;
    }

    private static void use(String address) throws Exception {
        if (nameServer != null) {
            producer.shutdown();
            admin.shutdown();
            reader.shutdown();
        }
        nameServer = address;
        producer = configured(new DefaultMQProducer("shop"));
        producer.setSendMsgTimeout(TIMEOUT_MILLIS);
        producer.start();
        admin = configured(new DefaultMQAdminExt(TIMEOUT_MILLIS));
        admin.start();
        reader = configured(new DefaultMQPullConsumer("TOOLS_CONSUMER"));
        reader.start();
    }

    private static void start(int level) throws Exception {
        consumer = configured(new DefaultMQPushConsumer(GROUP));
        consumer.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        consumer.setAwaitTerminationMillisWhenShutdown(TIMEOUT_MILLIS);
        consumer.subscribe(TOPIC, "*");
        consumer.registerMessageListener((MessageListenerConcurrently) (messages, context) -> {
            MessageExt m = messages.get(0);
            seen.add(m.getKeys() + " " + m.getMsgId() + " " + m.getTopic() + " " + m.getReconsumeTimes());
            boolean dead = m.getKeys().contains("dead");
            context.setDelayLevelWhenNextConsume(dead ? -1 : level);
            return dead || m.getKeys().contains("retry") && m.getReconsumeTimes() == 0
                ? ConsumeConcurrentlyStatus.RECONSUME_LATER : ConsumeConcurrentlyStatus.CONSUME_SUCCESS;
        });
        consumer.start();
    }

    private static void printDeadLetters() throws Exception {
        for (MessageQueue queue : reader.fetchSubscribeMessageQueues("%DLQ%" + GROUP)) {
            PullResult r = reader.pull(queue, "*", 0, 32);
            for (; r.getPullStatus() == PullStatus.FOUND; r = reader.pull(queue, "*", r.getNextBeginOffset(), 32)) {
                r.getMsgFoundList().forEach(m -> System.out.println("> " + m.getKeys() + " " + m.getMsgId()));
            }
        }
    }
}
