import java.util.List;
import java.util.concurrent.ConcurrentHashMap;
import org.apache.rocketmq.common.message.MessageQueue;
import org.apache.rocketmq.tools.admin.DefaultMQAdminExt;

/** The calls that a dashboard or an exporter makes, at a server with the many topics. */
record AdminCalls(Scene scene, DefaultMQAdminExt admin, List<String> topics) {
    /** The group whose progress is asked for has offsets in so many topics. */
    private static final int CONSUMED_TOPICS = 10;

    /** Prepares COUNT calls of the kind that the option call names. */
    static FeatureLoads.Work prepare(Scene scene) throws Exception {
        return scene.calls(new AdminCalls(scene, scene.admin(), scene.manyTopics()).call());
    }

    private Scene.Step call() throws Exception {
        String broker = scene.broker();
        return switch (scene.text("call")) {
            case "list" -> _ -> expectAllTopics(admin.fetchAllTopicList().getTopicList().size());
            case "settings" -> _ ->
                expectAllTopics(admin.getAllTopicConfig(broker, Scene.TIMEOUT_MILLIS).getTopicConfigTable().size());
            case "route" -> i -> {
                var route = admin.examineTopicRouteInfo(Scene.scattered(topics, i));
                expectQueues(route.getQueueDatas().getFirst().getReadQueueNums(), 1);
            };
            case "topic" -> i ->
                expectQueues(admin.examineTopicStats(broker, Scene.scattered(topics, i)).getOffsetTable().size(), 1);
            case "broker" -> _ -> Scene.expect("whether a broker's status has the end of its log",
                admin.fetchBrokerRuntimeStats(broker).getTable().containsKey("commitLogMaxOffset"), true);
            case "progress" -> progress();
            case "create" -> create();
            default -> throw new IllegalArgumentException("no such call: " + scene.text("call"));
        };
    }

    /** A server also has topics of its own. */
    private void expectAllTopics(int got) {
        Scene.expect("the number of topics in an answer", Math.min(got, topics.size()), topics.size());
    }

    private static void expectQueues(int got, int ofTopics) {
        Scene.expect("the number of queues in an answer", got, ofTopics * Scene.FEW_QUEUES);
    }

    private Scene.Step progress() throws Exception {
        String group = scene.newGroup();
        String brokerName = admin.examineTopicRouteInfo(topics.getFirst()).getQueueDatas().getFirst().getBrokerName();
        for (String topic : topics.subList(0, CONSUMED_TOPICS)) {
            for (int queue = 0; queue < Scene.FEW_QUEUES; queue++) {
                admin.updateConsumeOffset(scene.broker(), group, new MessageQueue(topic, brokerName, queue), 0);
            }
        }
        return _ -> {
            var progress = admin.examineConsumeStats(scene.broker(), group, null, Scene.TIMEOUT_MILLIS);
            expectQueues(progress.getOffsetTable().size(), CONSUMED_TOPICS);
        };
    }

    /** The new topics are looked for after the measurement. */
    private Scene.Step create() {
        var created = ConcurrentHashMap.<String>newKeySet();
        scene.atEnd(() ->
            Scene.await("the new topics", () -> admin.fetchAllTopicList().getTopicList().containsAll(created)));
        return _ -> {
            String topic = scene.freshName();
            admin.createAndUpdateTopicConfig(scene.broker(), scene.topicConfig(topic, Scene.FEW_QUEUES));
            created.add(topic);
        };
    }
}
