import java.nio.charset.StandardCharsets;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import org.apache.rocketmq.spring.annotation.ConsumeMode;
import org.apache.rocketmq.spring.annotation.RocketMQMessageListener;
import org.apache.rocketmq.spring.annotation.RocketMQTransactionListener;
import org.apache.rocketmq.spring.core.RocketMQListener;
import org.apache.rocketmq.spring.core.RocketMQLocalRequestCallback;
import org.apache.rocketmq.spring.core.RocketMQLocalTransactionListener;
import org.apache.rocketmq.spring.core.RocketMQLocalTransactionState;
import org.apache.rocketmq.spring.core.RocketMQReplyListener;
import org.apache.rocketmq.spring.core.RocketMQTemplate;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.messaging.Message;
import org.springframework.messaging.support.GenericMessage;

/** The scenarios for rocketmq-spring-boot-starter, which uses the classic client. */
@EnableAutoConfiguration
public class ClassicStarter {
    public static void main(String[] args) throws Exception {
        Boot.run(args, Map.of(
            "tag-filter", ClassicStarter::tags, "fifo-retry", ClassicStarter::order, "delay-time", ClassicStarter::delay,
            "tx-check", ClassicStarter::transactions, "request-reply", ClassicStarter::request));
    }

    @RocketMQMessageListener(topic = "${name}", consumerGroup = "${name}", selectorExpression = "wanted")
    record Concurrent(Boot.Inbox inbox) implements RocketMQListener<String> {
        @Override
        public void onMessage(String body) {
            inbox.take(body);
        }
    }

    @RocketMQMessageListener(topic = "${name}", consumerGroup = "${name}", consumeMode = ConsumeMode.ORDERLY)
    record Orderly(Boot.Inbox inbox) implements RocketMQListener<String> {
        @Override
        public void onMessage(String body) {
            inbox.take(body);
        }
    }

    @RocketMQMessageListener(topic = "${name}", consumerGroup = "${name}")
    record Replier() implements RocketMQReplyListener<String, String> {
        @Override
        public String onMessage(String body) {
            return "re: " + body;
        }
    }

    /** Leaves each transaction to its check. */
    @RocketMQTransactionListener
    @SuppressWarnings("rawtypes") // as in the interface
    record Checker() implements RocketMQLocalTransactionListener {
        @Override
        public RocketMQLocalTransactionState executeLocalTransaction(Message m, Object argument) {
            return RocketMQLocalTransactionState.UNKNOWN;
        }

        @Override
        public RocketMQLocalTransactionState checkLocalTransaction(Message m) {
            return new String((byte[]) m.getPayload(), StandardCharsets.UTF_8).equals("unwanted")
                ? RocketMQLocalTransactionState.ROLLBACK : RocketMQLocalTransactionState.COMMIT;
        }
    }

    private static ConfigurableApplicationContext start(String name, Class<?> listener) {
        List<String> properties = new ArrayList<>(
            List.of("rocketmq.name-server=${address}", "rocketmq.producer.group=${name}"));
        properties.addAll(Boot.account("producer", "rocketmq.producer"));
        properties.addAll(Boot.account("consumer", "rocketmq.consumer"));
        return Boot.start(name, properties, ClassicStarter.class, Checker.class, listener);
    }

    private static String tags(String name) throws Exception {
        var app = start(name, Concurrent.class);
        var template = app.getBean(RocketMQTemplate.class);
        return Boot.exchange(app, false, body -> {
            template.syncSend(name + ":other", "unwanted");
            template.syncSend(name + ":wanted", body);
        });
    }

    private static String order(String name) throws Exception {
        var app = start(name, Orderly.class);
        return Boot.exchange(app, true, body -> app.getBean(RocketMQTemplate.class).syncSendOrderly(name, body, "key"));
    }

    private static String delay(String name) throws Exception {
        var app = start(name, Concurrent.class);
        var template = app.getBean(RocketMQTemplate.class);
        return Boot.delayed(app, body -> template.syncSendDelayTimeSeconds(name + ":wanted", body, 5));
    }

    private static String transactions(String name) throws Exception {
        var app = start(name, Concurrent.class);
        var template = app.getBean(RocketMQTemplate.class);
        return Boot.exchange(app, false, body -> {
            template.sendMessageInTransaction(name + ":wanted", new GenericMessage<>("unwanted"), null);
            template.sendMessageInTransaction(name + ":wanted", new GenericMessage<>(body), null);
        });
    }

    private static String request(String name) throws Exception {
        var template = start(name, Replier.class).getBean(RocketMQTemplate.class);
        var reply = new CompletableFuture<String>();
        template.sendAndReceive(name, "hello", new RocketMQLocalRequestCallback<String>() {
            @Override
            public void onSuccess(String body) {
                reply.complete(body);
            }

            @Override
            public void onException(Throwable e) {
                reply.completeExceptionally(e);
            }
        }, Suite.PATIENCE * 1000L);
        Suite.check(reply.get().equals("re: hello"), "the reply is " + reply.get());
        return reply.get();
    }
}
