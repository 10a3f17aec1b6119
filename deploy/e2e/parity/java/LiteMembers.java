import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.Callable;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.rocketmq.client.apis.consumer.ConsumeResult;
import org.apache.rocketmq.client.apis.consumer.LitePushConsumer;
import org.apache.rocketmq.client.apis.consumer.OffsetOption;
import org.apache.rocketmq.client.apis.message.MessageView;
import org.apache.rocketmq.client.java.impl.consumer.ProcessQueue;

/**
 * The members of one lite group, which change their subscriptions between sends. A change is made only when nothing is
 * under way, so it is certain which member gets each message, and how often.
 */
final class LiteMembers {
    /** A member that works on a message of this size has a full cache, and does not receive. */
    private static final int CACHE_BYTES = 256 * 1024;
    /** The client lists its lite topics this often. A list that crosses a change may undo it on either server. */
    private static final long LIST_INTERVAL_MS = 30_000;
    private static final long LIST_MARGIN_MS = 3000;
    private static final long NOTICE_PATIENCE_MS = 15_000;
    private static final long POLL_MS = 10;

    private final Play play;
    private final ClassicClients classic;
    private final Order.Consumer group;
    private final List<Member> members = new ArrayList<>();
    /** The members that the application wants to hold each lite topic. */
    private final Map<String, Set<Member>> holders = new ConcurrentHashMap<>();
    /** For each lite topic and offset, a time between the send to that offset and the send before it. */
    private final Map<String, List<Long>> sendTimes = new HashMap<>();
    private final AtomicInteger finished = new AtomicInteger();
    private int expected;
    private volatile String lastChange = "the start";

    private final class Member {
        /** It is also the name of a lite topic that only this member reads. Its messages are called probes. */
        final String name = "member-" + members.size();
        final AtomicInteger openProbes = new AtomicInteger();
        final LitePushConsumer client;
        final long started;
        volatile boolean busy;

        Member(GrpcClients grpc) throws Exception {
            client = grpc.start(grpc.liteBuilder(group).setMaxCacheMessageSizeInBytes(CACHE_BYTES)
                .setMessageListener(this::listen)::build);
            started = System.currentTimeMillis();
            client.subscribeLite(name);
        }

        ConsumeResult listen(MessageView message) {
            String liteTopic = message.getLiteTopic().orElse("");
            if (liteTopic.equals(name)) {
                boolean fillsCache = busy;
                openProbes.decrementAndGet();
                while (fillsCache && busy && play.pause(POLL_MS)) {
                    continue;
                }
                return ConsumeResult.SUCCESS;
            }
            Set<Member> wanted = holders.getOrDefault(liteTopic, Set.of());
            String receiver = wanted.size() > 1 && wanted.contains(this) ? "any subscriber" : name;
            Map<String, String> values = GrpcClients.values(message);
            values.put("receiver", receiver + " after " + lastChange);
            if (!play.listen(group, GrpcClients.body(message), message.getDeliveryAttempt(), values)) {
                return ConsumeResult.FAILURE;
            }
            if (!liteTopic.equals(Play.HELLO)) {
                finished.incrementAndGet();
            }
            return ConsumeResult.SUCCESS;
        }

        void probe(int size) throws Exception {
            openProbes.incrementAndGet();
            classic.probe(name, size);
            require("a probe of " + name, () -> openProbes.get() == 0);
        }

        /** The client has no call for this. It caches each message until its acknowledgement is confirmed. */
        boolean hasAcknowledgedAll() throws ReflectiveOperationException {
            var queues = client.getClass().getSuperclass().getDeclaredField("processQueueTable");
            queues.setAccessible(true);
            return ((Map<?, ?>) queues.get(client)).values().stream()
                .allMatch(queue -> ((ProcessQueue) queue).getCachedMessageCount() == 0);
        }

        boolean mayList() {
            long age = System.currentTimeMillis() - started + LIST_MARGIN_MS;
            return age >= LIST_INTERVAL_MS && age % LIST_INTERVAL_MS < 2 * LIST_MARGIN_MS;
        }
    }

    LiteMembers(Play play, ClassicClients classic, GrpcClients grpc, Order.Consumer group) throws Exception {
        this.play = play;
        this.classic = classic;
        this.group = group;
        while (members.size() < group.members) {
            members.add(new Member(grpc));
        }
        members.get(0).client.subscribeLite(Play.HELLO);
    }

    /** Takes all steps of the scenario, and waits for their messages. */
    void takeSteps() throws Exception {
        for (Order.Step step : play.order.scenario.steps) {
            if (step.change != null) {
                settle();
                change(step, members.get(step.change.member));
            } else {
                sendTimes.computeIfAbsent(step.liteTopic, name -> new ArrayList<>()).add(nextMillisecond());
                play.send(step);
            }
            expected = step.finished;
        }
        settle();
    }

    /**
     * Waits until nothing is under way. A probe shows that the server has entered all earlier messages into their lite
     * topics. It also uses up RocketMQ's pending events for a member, which would outlast an unsubscription.
     */
    private void settle() throws Exception {
        require("the messages", () -> finished.get() >= expected);
        for (Member member : members) {
            require("the acknowledgements of " + member.name, member::hasAcknowledgedAll);
        }
        for (Member member : members) {
            member.probe(0);
        }
    }

    private void change(Order.Step step, Member member) throws Exception {
        Set<Member> wanted = holders.computeIfAbsent(step.liteTopic, name -> ConcurrentHashMap.newKeySet());
        boolean subscribes = step.how.equals("subscribe");
        List<Member> losers = subscribes && group.model.equals("Exclusive") ? List.copyOf(wanted) : List.of();
        if (step.change.loserIsBusy) {
            losers.get(0).busy = true;
            losers.get(0).probe(CACHE_BYTES);
        }
        require("a time without lists", () -> members.stream().noneMatch(Member::mayList));
        lastChange = step.label;
        if (subscribes) {
            wanted.removeAll(losers);
            wanted.add(member);
            member.client.subscribeLite(step.liteTopic, option(step));
        } else {
            wanted.remove(member);
            member.client.unsubscribeLite(step.liteTopic);
        }
        for (Member loser : losers) { // If the notice does not come, the report below shows that.
            await(NOTICE_PATIENCE_MS, () -> !loser.client.getLiteTopicSet().contains(step.liteTopic));
        }
        Map<String, String> sets = new HashMap<>();
        members.forEach(m -> sets.put(m.name + " holds", new TreeSet<>(m.client.getLiteTopicSet()).toString()));
        play.say("call", group.name, step.label, sets);
        losers.forEach(loser -> loser.busy = false);
    }

    private OffsetOption option(Order.Step step) throws Exception {
        int offset = step.change.offset;
        List<Long> times = sendTimes.getOrDefault(step.liteTopic, List.of());
        return switch (step.change.option) {
            case "last" -> OffsetOption.LAST_OFFSET;
            case "min" -> OffsetOption.MIN_OFFSET;
            case "max" -> OffsetOption.MAX_OFFSET;
            case "offset" -> OffsetOption.ofOffset(offset);
            case "tail" -> OffsetOption.ofTailN(step.change.tail);
            case "time" -> OffsetOption.ofTimestamp(offset < times.size() ? times.get(offset) : nextMillisecond());
            default -> null;
        };
    }

    /** Returns a time before which all earlier sends are stored, and no later send. */
    private long nextMillisecond() throws Exception {
        long next = System.currentTimeMillis() + 1;
        require("the clock", () -> System.currentTimeMillis() >= next);
        return next;
    }

    private void require(String what, Callable<Boolean> condition) throws Exception {
        if (!await(Play.PATIENCE_MS, condition)) {
            throw new TimeoutException("waited in vain for " + what + " after " + lastChange);
        }
    }

    private boolean await(long patienceMs, Callable<Boolean> condition) throws Exception {
        long deadline = System.currentTimeMillis() + patienceMs;
        while (!condition.call()) {
            if (System.currentTimeMillis() > deadline || !play.pause(POLL_MS)) {
                return false;
            }
        }
        return true;
    }
}
