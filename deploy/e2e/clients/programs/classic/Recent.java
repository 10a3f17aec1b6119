import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeUnit;
import org.apache.rocketmq.client.consumer.DefaultLitePullConsumer;
import org.apache.rocketmq.client.consumer.DefaultMQPushConsumer;
import org.apache.rocketmq.client.consumer.rebalance.AllocateMessageQueueAveragely;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.RequestCallback;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.consumer.ConsumeFromWhere;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageAccessor;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.common.message.MessageQueue;

/** RemotingClient with the scenarios that need a newer client than 4.4.0. */
public final class Recent extends RemotingClient {
    public static void main(String[] args) throws Exception {
        Map<String, Suite.Scenario> all = new HashMap<>();
        all.put("send-receive", Recent::litePull);
        all.put("request-reply", Recent::requestReply);
        all.put("trace", Recent::trace);
        all.put("priority-stored", Recent::priorityStored);
        all.put("lite-stored", Recent::liteStored);
        run(args, all);
    }

    static String litePull(String topic) throws Exception {
        Map<String, Integer> ids = sendFull(topic, 200);
        Suite.Tally tally = new Suite.Tally();
        DefaultLitePullConsumer c = new DefaultLitePullConsumer(topic, as("consumer"));
        configure(c);
        c.setConsumeFromWhere(ConsumeFromWhere.CONSUME_FROM_FIRST_OFFSET);
        c.subscribe(topic, "*");
        c.start();
        try {
            long end = System.nanoTime() + 40_000_000_000L;
            while (tally.distinct() < 200 && System.nanoTime() < end) {
                for (MessageExt m : c.poll(1000)) {
                    Integer i = ids.get(m.getMsgId());
                    Suite.check(i != null && m.getTopic().equals(topic) && body(m).equals(i + " " + Suite.TEXT) && m.getTags().equals("tag" + i % 3)
                        && m.getKeys().equals("key" + i + " all") && m.getReconsumeTimes() == 0 && m.getUserProperty("number").equals("" + i)
                        && m.getUserProperty("text").equals(Suite.TEXT), "changed: " + m);
                    tally.add(m.getMsgId());
                }
            }
            Suite.check(c.poll(2000).isEmpty(), "more than was sent");
        } finally {
            c.shutdown();
        }
        tally.exactlyOnce(200);
        return "200 of 200 (lite pull)";
    }

    static String requestReply(String topic) throws Exception {
        DefaultMQProducer asker = producer(), replier = started(new DefaultMQProducer(topic + "-repliers", as("consumer")));
        consuming(consumer(topic, topic, "*"), m -> {
            try {
                replier.send(MessageUtil.createReplyMessage(m, ("re: " + body(m)).getBytes(StandardCharsets.UTF_8)));
            } catch (Exception e) {
                e.printStackTrace();
            }
            return true;
        }, () -> {
            for (int i = 0; i < 10; i++) {
                // The call without a callback of 5.3.3 does not wait for the reply.
                CompletableFuture<Message> replied = new CompletableFuture<>();
                asker.request(message(topic, "" + i, m -> { }), new RequestCallback() {
                    @Override
                    public void onSuccess(Message m) {
                        if (m != null) {
                            replied.complete(m);
                        }
                    }

                    @Override
                    public void onException(Throwable e) {
                        replied.completeExceptionally(e);
                    }
                }, 10_000);
                byte[] reply = replied.get(10, TimeUnit.SECONDS).getBody();
                Suite.check(new String(reply, StandardCharsets.UTF_8).equals("re: " + i), "wrong reply to " + i);
            }
        });
        asker.shutdown();
        replier.shutdown();
        return "10 replies";
    }

    /** The topic has four queues. The client's own choice of a queue does not count. */
    static String priorityStored(String topic) throws Exception {
        String property = "_SYS_MSG_PRIORITY_";
        Map<String, Integer> wanted = Map.of("0", 0, "2", 2, "3", 3, "100", 3), found = new ConcurrentHashMap<>();
        DefaultMQProducer p = producer();
        for (String priority : wanted.keySet()) {
            int queue = p.send(message(topic, "one", m -> MessageAccessor.putProperty(m, property, priority)))
                .getMessageQueue().getQueueId();
            Suite.check(queue == wanted.get(priority), "priority " + priority + " went to queue " + queue);
        }
        p.shutdown();
        consuming(consumer(topic, topic, "*"), m -> {
            found.put(m.getProperty(property), m.getQueueId());
            return true;
        }, () -> Suite.await(60, wanted, () -> found));
        return "queues by priority: " + found;
    }

    /** All messages go to one queue of the parent, so each lite topic is in one broker group. */
    static String liteStored(String topic) throws Exception {
        Map<String, String> wanted = new HashMap<>(), found = new ConcurrentHashMap<>();
        DefaultMQProducer p = producer();
        MessageQueue queue = p.fetchPublishMessageQueues(topic).get(0);
        for (String body : List.of("a 0", "b 0", "a 1")) {
            p.send(message(topic, body, m -> MessageAccessor.putProperty(m, "__LITE_TOPIC", body.substring(0, 1))), queue);
            wanted.put(body, "%LMQ%$" + topic + "$" + body);
        }
        p.shutdown();
        consuming(consumer(topic, topic, "*"), m -> {
            found.put(body(m), m.getProperty("INNER_MULTI_DISPATCH") + " " + m.getProperty("INNER_MULTI_QUEUE_OFFSET"));
            return true;
        }, () -> Suite.await(60, wanted, () -> found));
        return "each record names its light queue and its offset there";
    }

    /** A trace message has records that end with 2, whose fields end with 1; the first is the kind. */
    static String trace(String topic) throws Exception {
        Set<String> kinds = ConcurrentHashMap.newKeySet(), wanted = Set.of("Pub", "SubBefore", "SubAfter");
        DefaultMQProducer p = started(new DefaultMQProducer(topic, as("producer"), true, null));
        String id = p.send(message(topic, "traced", m -> { })).getMsgId();
        DefaultMQPushConsumer c = new DefaultMQPushConsumer(topic, as("consumer"), new AllocateMessageQueueAveragely(), true, null);
        configure(c);
        c.subscribe(topic, "*");
        consuming(c, m -> true, () -> consuming(consumer("RMQ_SYS_TRACE_TOPIC", topic + "-2", "*"), m -> {
            for (String record : body(m).split("\2")) {
                if (record.contains(id)) {
                    kinds.add(record.split("\1")[0]);
                }
            }
            return true;
        }, () -> Suite.await(60, wanted, () -> kinds)));
        p.shutdown();
        return "the send and the consumption are in the trace topic";
    }
}
