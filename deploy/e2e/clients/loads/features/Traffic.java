import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.atomic.AtomicBoolean;
import java.util.concurrent.locks.LockSupport;
import org.apache.rocketmq.client.producer.DefaultMQProducer;
import org.apache.rocketmq.client.producer.RequestCallback;
import org.apache.rocketmq.client.utils.MessageUtil;
import org.apache.rocketmq.common.message.Message;

/** The loads whose consumers run while the messages are sent. */
record Traffic(Tally.Series series, Sender sender, List<Tally> tallies) {
    static final int MESSAGE_GROUPS = 500;
    /** So many messages pass before a measurement, so that the clients have their routes and each queue its file. */
    private static final int LEAD_IN = 4 * Scene.QUEUES;

    /** Sender returns when the message is confirmed. */
    interface Sender {
        void send(int number, byte[] body) throws Exception;
    }

    /**
     * Prepares COUNT sends, and counts their deliveries until each group has each message. The options are:
     *
     * <pre>
     * callers=N    threads that each wait for their send
     * pace=N       sends a second; the result then has the times from when a send is due until the listener has it
     * type=TYPE    FIFO, TRANSACTION, or DELAY for a delay of 1 to 2 s
     * consumer=C   lite, grpc-simple or grpc-push in place of a classic push consumer; the last two send by gRPC too
     * groups=N     consumer groups
     * failEach=N   the listener refuses each Nth message once
     * topics=N     the many topics in place of a new one
     * </pre>
     */
    static FeatureLoads.Work live(Scene scene) throws Exception {
        List<String> topics = scene.has("topics") ? scene.manyTopics() : List.of(scene.newTopic());
        int leadIn = Math.max(LEAD_IN, topics.size());
        var series = Tally.Series.of(scene);
        var tallies = new ArrayList<Tally>();
        while (tallies.size() < scene.number("groups", 1)) {
            tallies.add(new Tally(series, leadIn + scene.count));
            startConsumer(scene, topics, tallies.getLast());
        }
        Sender sender = scene.text("consumer").startsWith("grpc-")
            ? GrpcClients.sender(scene, topics.getFirst()) : ClassicClients.sender(scene, topics);
        var traffic = new Traffic(series, sender, tallies);
        traffic.pass(0, leadIn, 1, 0);
        return () -> traffic.pass(leadIn, scene.count, scene.number("callers", 1), scene.number("pace", 0));
    }

    private static void startConsumer(Scene scene, List<String> topics, Tally tally) throws Exception {
        switch (scene.text("consumer")) {
            case "lite" -> ClassicClients.startLitePull(scene, topics.getFirst(), tally);
            case "grpc-simple" -> GrpcClients.startSimple(scene, topics.getFirst(), tally);
            case "grpc-push" -> GrpcClients.startPush(scene, topics.getFirst(), tally);
            case "" -> startPush(scene, topics, tally);
            default -> throw new IllegalArgumentException("no such consumer: " + scene.text("consumer"));
        }
    }

    private static void startPush(Scene scene, List<String> topics, Tally tally) throws Exception {
        int failEach = scene.number("failEach", 0);
        var consumer = ClassicClients.pushConsumer(scene, null, message -> {
            boolean isChosen = failEach > 0 && Tally.Series.numberOf(message.getBody()) % failEach == 0;
            if (isChosen && message.getReconsumeTimes() == 0) {
                return false;
            }
            tally.note(ByteBuffer.wrap(message.getBody()));
            return true;
        });
        for (String topic : topics) {
            consumer.subscribe(topic, "*");
        }
        int queues = scene.has("topics") ? Scene.FEW_QUEUES * topics.size() : Scene.QUEUES;
        ClassicClients.startWithQueues(scene, consumer, queues);
    }

    /** Sends the messages from a number on, and waits for their deliveries. A pace of 0 is as fast as possible. */
    private FeatureLoads.Result pass(int first, int count, int callers, int pace) throws Exception {
        tallies.forEach(tally -> tally.expect(count));
        long began = System.nanoTime();
        Scene.inParallel(callers, count, i -> {
            // The time counts from when a send is due, so a server that holds the senders back does not look quick.
            long due = pace == 0 ? began : began + TimeUnit.SECONDS.toNanos(i) / pace;
            while (due - System.nanoTime() > 0) {
                LockSupport.parkNanos(due - System.nanoTime());
            }
            sender.send(first + i, series.body(first + i, due));
        });
        for (Tally tally : tallies) {
            tally.await();
        }
        var result = FeatureLoads.Result.since(began, (long) count * tallies.size());
        if (pace == 0) {
            return result;
        }
        long[] nanos = tallies.stream().flatMapToLong(tally -> tally.times(first)).sorted().toArray();
        return new FeatureLoads.Result(result.done(), result.perSecond(),
            nanos[nanos.length / 2] / 1e3, nanos[nanos.length * 99 / 100] / 1e3);
    }

    /** Has some threads repeat a receive until the scene ends. A failure goes to the tally. */
    static void repeat(Scene scene, int threads, Tally tally, Callable<Void> receive) {
        var ended = new AtomicBoolean();
        var pool = Executors.newFixedThreadPool(threads);
        scene.atEnd(pool);
        scene.atEnd(() -> ended.set(true));
        for (int i = 0; i < threads; i++) {
            pool.execute(() -> {
                try {
                    while (!ended.get()) {
                        receive.call();
                    }
                } catch (Exception e) {
                    tally.fail(e);
                }
            });
        }
    }

    /** Prepares COUNT requests, each of which a consumer answers with the same body. */
    static FeatureLoads.Work reply(Scene scene) throws Exception {
        String topic = scene.newTopic();
        DefaultMQProducer asker = ClassicClients.producer(scene), replier = ClassicClients.producer(scene);
        var consumer = ClassicClients.pushConsumer(scene, null, request -> {
            try {
                replier.send(MessageUtil.createReplyMessage(request, request.getBody()));
            } catch (Exception e) {
                e.printStackTrace(); // The asker fails when its time is over.
            }
            return true;
        });
        consumer.subscribe(topic, "*");
        ClassicClients.startWithQueues(scene, consumer, Scene.QUEUES);
        var series = Tally.Series.of(scene);
        Scene.Step ask = number -> {
            Message reply = request(asker, new Message(topic, series.body(number, 0)));
            Scene.expect("the number of a reply", Tally.Series.numberOf(reply.getBody()), number);
        };
        Scene.inParallel(1, LEAD_IN, ask);
        return scene.calls(ask);
    }

    private static Message request(DefaultMQProducer asker, Message message) throws Exception {
        var reply = new CompletableFuture<Message>();
        asker.request(message, new RequestCallback() {
            @Override
            public void onSuccess(Message answer) {
                if (answer != null) { // The client also calls this when the send is confirmed.
                    reply.complete(answer);
                }
            }

            @Override
            public void onException(Throwable e) {
                reply.completeExceptionally(e);
            }
        }, Scene.TIMEOUT_MILLIS);
        return reply.get(Scene.TIMEOUT_MILLIS, TimeUnit.MILLISECONDS);
    }

    /** Prepares the start of a new group's consumer of the many topics. It counts the queues that it takes. */
    static FeatureLoads.Work start(Scene scene) throws Exception {
        List<String> topics = scene.manyTopics();
        var consumer = ClassicClients.pushConsumer(scene, null, _ -> true);
        for (String topic : topics) {
            consumer.subscribe(topic, "*");
        }
        int queues = Scene.FEW_QUEUES * topics.size();
        return () -> {
            long began = System.nanoTime();
            ClassicClients.startWithQueues(scene, consumer, queues);
            return FeatureLoads.Result.since(began, queues);
        };
    }
}
