import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import org.springframework.boot.autoconfigure.EnableAutoConfiguration;
import org.springframework.cloud.stream.function.StreamBridge;
import org.springframework.context.ConfigurableApplicationContext;
import org.springframework.context.annotation.Bean;
import org.springframework.messaging.support.MessageBuilder;

/** The scenarios for the RocketMQ binder of Spring Cloud Stream, which uses the classic client. */
@EnableAutoConfiguration
public class CloudStream {
    private static final String STREAM = "spring.cloud.stream.";
    private static final String CONSUMER = STREAM + "rocketmq.bindings.listener-in-0.consumer";
    private static final String PRODUCER = STREAM + "rocketmq.bindings.out.producer";

    public static void main(String[] args) throws Exception {
        Boot.run(args, Map.of(
            "tag-filter", CloudStream::tags, "fifo-retry", CloudStream::partitions, "delay-level", CloudStream::delay));
    }

    @Bean
    Consumer<String> listener(Boot.Inbox inbox) {
        return inbox::take;
    }

    private static ConfigurableApplicationContext start(String name, String... more) {
        List<String> properties = new ArrayList<>(List.of(
            "spring.cloud.function.definition=listener", STREAM + "rocketmq.binder.name-server=${address}",
            STREAM + "bindings.out.destination=${name}", PRODUCER + ".group=${name}",
            STREAM + "bindings.listener-in-0.destination=${name}", STREAM + "bindings.listener-in-0.group=${name}",
            // The server, and not Spring, is to repeat a message that fails.
            STREAM + "bindings.listener-in-0.consumer.max-attempts=1", CONSUMER + ".push.max-reconsume-times=3"));
        properties.addAll(List.of(more));
        properties.addAll(Boot.account("producer", PRODUCER));
        properties.addAll(Boot.account("consumer", CONSUMER));
        return Boot.start(name, properties, CloudStream.class);
    }

    private static void send(ConfigurableApplicationContext app, String body, String header, Object value) {
        var message = MessageBuilder.withPayload(body).setHeader(header, value).build();
        Suite.check(app.getBean(StreamBridge.class).send("out", message), "the binder did not send " + body);
    }

    private static String tags(String name) throws Exception {
        var app = start(name, CONSUMER + ".subscription=wanted");
        return Boot.exchange(app, false, body -> {
            send(app, "unwanted", "TAGS", "other");
            send(app, body, "TAGS", "wanted");
        });
    }

    private static String partitions(String name) throws Exception {
        var app = start(name, CONSUMER + ".push.orderly=true", STREAM + "bindings.out.producer.partition-count=4",
            STREAM + "bindings.out.producer.partition-key-expression=headers['order']");
        return Boot.exchange(app, true, body -> send(app, body, "order", "key"));
    }

    private static String delay(String name) throws Exception {
        var app = start(name);
        return Boot.delayed(app, body -> send(app, body, "DELAY", 2));
    }
}
