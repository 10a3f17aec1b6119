import java.nio.charset.StandardCharsets;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.rocketmq.client.annotation.RocketMQMessageListener;
import org.apache.rocketmq.client.annotation.RocketMQTransactionListener;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.apis.producer.TransactionResolution;
import org.apache.rocketmq.client.core.RocketMQClientTemplate;
import org.apache.rocketmq.client.core.RocketMQListener;
import org.apache.rocketmq.client.core.RocketMQTransactionChecker;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.context.ConfigurableApplicationContext;

/** The scenarios for rocketmq-v5-client-spring-boot-starter, which uses the gRPC client. */
@EnableAutoConfiguration
public class GrpcStarter {
    public static void main(String[] args) throws Exception {
        Boot.run(args, Map.of(
            "tag-filter", GrpcStarter::tags, "fifo-retry", GrpcStarter::order, "delay-time", GrpcStarter::delay,
            "tx-check", GrpcStarter::transactions));
    }

    @RocketMQMessageListener(endpoints = "${address}", topic = "${name}", consumerGroup = "${name}", tag = "wanted")
    record Listener(Boot.Inbox inbox) implements RocketMQListener {
        @Override
        public ConsumeResult consume(MessageView m) {
            inbox.take(bodyOf(m));
            return ConsumeResult.SUCCESS;
        }
    }

    @RocketMQTransactionListener
    record Checker() implements RocketMQTransactionChecker {
        @Override
        public TransactionResolution check(MessageView m) {
            return bodyOf(m).equals("unwanted") ? TransactionResolution.ROLLBACK : TransactionResolution.COMMIT;
        }
    }

    private static String bodyOf(MessageView m) {
        return StandardCharsets.UTF_8.decode(m.getBody()).toString();
    }

    private static ConfigurableApplicationContext start(String name) {
        List<String> properties = new ArrayList<>(
            List.of("rocketmq.producer.endpoints=${address}", "rocketmq.producer.topic=${name}"));
        properties.addAll(Boot.account("producer", "rocketmq.producer"));
        properties.addAll(Boot.account("consumer", "rocketmq.push-consumer"));
        return Boot.start(name, properties, GrpcStarter.class, Checker.class, Listener.class);
    }

    private static String tags(String name) throws Exception {
        var app = start(name);
        var template = app.getBean(RocketMQClientTemplate.class);
        return Boot.exchange(app, false, body -> {
            template.syncSendNormalMessage(name + ":other", "unwanted");
            template.syncSendNormalMessage(name + ":wanted", body);
        });
    }

    private static String order(String name) throws Exception {
        var app = start(name);
        var template = app.getBean(RocketMQClientTemplate.class);
        return Boot.exchange(app, true, body -> template.syncSendFifoMessage(name + ":wanted", body, "key"));
    }

    private static String delay(String name) throws Exception {
        var app = start(name);
        var template = app.getBean(RocketMQClientTemplate.class);
        return Boot.delayed(app, body -> template.syncSendDelayMessage(name + ":wanted", body, Duration.ofSeconds(5)));
    }

    private static String transactions(String name) throws Exception {
        var app = start(name);
        var template = app.getBean(RocketMQClientTemplate.class);
        return Boot.exchange(app, false, body -> { // each transaction is left to its check
            template.sendMessageInTransaction(name + ":wanted", "unwanted");
            template.sendMessageInTransaction(name + ":wanted", body);
        });
    }
}
