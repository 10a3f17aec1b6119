import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.stream.IntStream;
import org.apache.rocketmq.client.consumer.MessageSelector;
import org.apache.rocketmq.client.producer.SendResult;
import org.apache.rocketmq.common.message.Message;
import org.apache.rocketmq.common.message.MessageExt;
import org.apache.rocketmq.remoting.RPCHook;
import org.apache.rocketmq.remoting.protocol.RemotingCommand;
import org.apache.rocketmq.remoting.protocol.RequestCode;

/** The loads that read stored messages. A server gets these once, in a topic that the loads share. */
record Stored(String topic, Tally.Series series, List<Ids> ids) {
    private static final int RARE_EVERY = 100;
    private static final Map<String, Stored> FILLED = new HashMap<>();

    private record Ids(int number, String unique, String byOffset) {}

    /** Gate holds a consumer's pulls until it opens, so that the consumer's start is not measured. */
    private record Gate(CompletableFuture<Void> opened, Tally tally) implements RPCHook {
        void open() {
            opened.complete(null);
        }

        @Override
        public void doBeforeRequest(String address, RemotingCommand request) {
            if (request.getCode() == RequestCode.PULL_MESSAGE) {
                opened.join();
            }
        }

        @Override
        public void doAfterResponse(String address, RemotingCommand request, RemotingCommand response) {}
    }

    /** One message of each hundred is rare. Its place varies, so that all queues have some. */
    private static boolean isRare(int number) {
        return number % RARE_EVERY == number / RARE_EVERY * 37 % RARE_EVERY;
    }

    private static String key(int number) {
        return "order-" + number;
    }

    private static Stored fill(Scene scene, int messages, boolean withKeys) throws Exception {
        String name = scene.broker() + " " + messages + " " + withKeys;
        if (FILLED.containsKey(name)) {
            return FILLED.get(name);
        }
        String topic = scene.newTopic();
        var series = Tally.Series.of(scene);
        var producer = ClassicClients.producer(scene);
        var ids = new Ids[withKeys ? messages : 0];
        Scene.inParallel(64, messages, number -> {
            var message = new Message(topic, isRare(number) ? "rare" : "usual", series.body(number, 0));
            message.putUserProperty("region", isRare(number) ? "north" : "south");
            message.putUserProperty("amount", Integer.toString(number % 1000));
            if (withKeys) {
                message.setKeys(key(number));
            }
            SendResult result = ClassicClients.confirmed(producer.send(message));
            if (withKeys) {
                ids[number] = new Ids(number, result.getMsgId(), result.getOffsetMsgId());
            }
        });
        FILLED.put(name, new Stored(topic, series, List.of(ids)));
        return FILLED.get(name);
    }

    /**
     * Prepares new groups that read a backlog of COUNT messages, one group after the other. The option groups is their
     * number. With filter=tag or filter=sql they get only the rare messages, but all stored ones count.
     */
    static FeatureLoads.Work backlog(Scene scene) throws Exception {
        Stored stored = fill(scene, scene.count, false);
        var gates = new ArrayList<Gate>();
        while (gates.size() < scene.number("groups", 1)) {
            gates.add(stored.startReader(scene));
        }
        return () -> {
            long began = System.nanoTime();
            for (Gate gate : gates) {
                gate.open();
                gate.tally.await();
            }
            return FeatureLoads.Result.since(began, (long) scene.count * gates.size());
        };
    }

    private Gate startReader(Scene scene) throws Exception {
        boolean filters = scene.has("filter");
        var tally = new Tally(series, scene.count);
        tally.expect(filters ? (int) IntStream.range(0, scene.count).filter(Stored::isRare).count() : scene.count);
        var gate = new Gate(new CompletableFuture<>(), tally);
        var consumer = ClassicClients.pushConsumer(scene, gate, message -> {
            if (filters && !isRare(Tally.Series.numberOf(message.getBody()))) {
                tally.fail(new IllegalStateException("the filter has let a usual message pass"));
            }
            tally.note(ByteBuffer.wrap(message.getBody()));
            return true;
        });
        scene.atEnd(gate::open); // The consumer's end waits for its pulls.
        consumer.subscribe(topic, switch (scene.text("filter")) {
            case "" -> MessageSelector.byTag("*");
            case "tag" -> MessageSelector.byTag("rare");
            case "sql" -> MessageSelector.bySql("region = 'north' AND amount >= 0");
            default -> throw new IllegalArgumentException("no such filter: " + scene.text("filter"));
        });
        ClassicClients.startWithQueues(scene, consumer, Scene.QUEUES);
        return gate;
    }

    /** Prepares COUNT queries among as many messages as the option stored says. The option by is key, id or offset. */
    @SuppressWarnings("deprecation") // The producer's own viewMessage would hide a failure by a query of another kind.
    static FeatureLoads.Work query(Scene scene) throws Exception {
        Stored stored = fill(scene, scene.number("stored", 0), true);
        var client = ClassicClients.producer(scene).getDefaultMQProducerImpl();
        Scene.Step query = i -> {
            Ids wanted = Scene.scattered(stored.ids, i);
            List<MessageExt> found = switch (scene.text("by")) {
                case "key" ->
                    client.queryMessage(stored.topic, key(wanted.number), 32, 0, Long.MAX_VALUE).getMessageList();
                case "id" -> List.of(client.queryMessageByUniqKey(stored.topic, wanted.unique));
                case "offset" -> List.of(client.viewMessage(stored.topic, wanted.byOffset));
                default -> throw new IllegalArgumentException("no such query: " + scene.text("by"));
            };
            Scene.expect("what a query finds", found.stream().map(m -> Tally.Series.numberOf(m.getBody())).toList(),
                List.of(wanted.number));
        };
        String lastKey = key(stored.ids.getLast().number);
        Scene.await("the index", () -> client.queryMessage(stored.topic, lastKey, 1, 0, Long.MAX_VALUE) != null);
        return scene.calls(query);
    }
}
