import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.Function;
import java.util.function.Supplier;

/**
 * An application with two instances and one database, whose transactions are slow, retried, or left to the other
 * instance. A checker commits a half message if the database has its body, and else rolls it back. The kinds of
 * transactions and the events are described in proxyfaults/transactions.go.
 *
 * @param <M> a message of the client
 */
final class Transactions<M> {
    /** What a local transaction or a checker says. */
    enum Outcome { COMMIT, ROLLBACK, UNKNOWN }

    /** One of RocketMQ's clients. */
    interface Client<M> {
        /** Starts a producer, whose checker is given the bodies. */
        Sender<M> start(Function<String, Outcome> checker) throws Exception;

        /** Makes a message; the key may be null. A client whose messages can change reuses the earlier one. */
        M message(M earlier, String topic, String key, String body);
    }

    /** A producer. */
    interface Sender<M> {
        /** Runs local if the half message is confirmed, and sends its outcome. Says whether that was confirmed. */
        boolean send(M message, Supplier<Outcome> local);

        void close() throws Exception;
    }

    /** Appends an event to the history. */
    interface History {
        void note(String what, String instance, String[] body);
    }

    private static final List<String> INSTANCES = List.of("a", "b");
    private static final int CHECK_WAIT_SECONDS = 10;
    private static final long ANSWER_NANOS = 300_000_000;

    private final Client<M> client;
    private final History history;
    private final Map<String, Sender<M>> senders = new ConcurrentHashMap<>();
    private final Set<String> database = ConcurrentHashMap.newKeySet();
    private final Map<String, String> sentBy = new ConcurrentHashMap<>();
    private final Map<String, CountDownLatch> checked = new ConcurrentHashMap<>();
    private final ExecutorService threads = Executors.newCachedThreadPool();

    Transactions(Client<M> client, History history) throws Exception {
        this.client = client;
        this.history = history;
        for (String instance : INSTANCES) {
            senders.put(instance, client.start(body -> check(instance, body)));
        }
    }

    /** Returns the topics of these transactions, which are in STEADY_TRANSACTIONS. */
    static List<String> topics() {
        String topics = System.getenv("STEADY_TRANSACTIONS");
        return topics == null ? List.of() : List.of(topics.split(","));
    }

    /** Begins the transaction of a line of the input. */
    void begin(String line) {
        threads.execute(() -> {
            String[] words = line.split(" ");
            try {
                play(line, words);
            } catch (Exception e) {
                System.err.println(line + ": " + e);
            }
            history.note("finished", "-", words);
        });
    }

    private void play(String body, String[] words) throws Exception {
        String topic = words[0], kind = words[3], key = words[1] + "-" + words[2];
        String instance = kind.equals("slow") ? "a" : INSTANCES.get(Integer.parseInt(words[2]) % 2);
        Sender<M> sender = senders.get(instance);
        sentBy.put(body, instance);
        M message = client.message(null, topic, kind.equals("twice") ? key : null, body);
        switch (kind) {
            case "slow" -> {
                checked.put(body, new CountDownLatch(1));
                commit(instance, message, body);
            }
            case "again" -> {
                sender.send(message, () -> Outcome.ROLLBACK);
                commit(instance, message, body);
            }
            case "corrected" -> {
                M wrong = client.message(null, topic, key, body.replace(kind, "wrong"));
                sender.send(wrong, () -> Outcome.ROLLBACK);
                commit(instance, client.message(wrong, topic, key, body), body);
            }
            case "twice" -> {
                commit(instance, message, body);
                commit(instance, message, body);
            }
            case "sick", "unsure" -> leaveOpen(sender, message, body);
            case "gone" -> {
                Sender<M> brief = client.start(any -> Outcome.UNKNOWN);
                leaveOpen(brief, message, body);
                brief.close();
            }
            default -> throw new IllegalArgumentException(kind);
        }
    }

    private void commit(String instance, M message, String body) {
        boolean confirmed = senders.get(instance).send(message, () -> {
            awaitCheck(body);
            database.add(body);
            // With the instance, the event shows that it has reached the master a moment ago.
            history.note("committed", checked.containsKey(body) ? "-" : instance, body.split(" "));
            return Outcome.COMMIT;
        });
        if (confirmed) {
            history.note("confirmed", instance, body.split(" "));
        }
    }

    /** Lets a slow transaction last until a checker's answer is on its way. */
    private void awaitCheck(String body) {
        CountDownLatch first = checked.get(body);
        try {
            if (first != null && first.await(CHECK_WAIT_SECONDS, TimeUnit.SECONDS)) {
                LockSupport.parkNanos(ANSWER_NANOS);
            }
        } catch (InterruptedException e) {
            throw new IllegalStateException(e);
        }
    }

    private void leaveOpen(Sender<M> sender, M message, String body) {
        database.add(body);
        sender.send(message, () -> {
            history.note("committed", "-", body.split(" "));
            return Outcome.UNKNOWN;
        });
    }

    private Outcome check(String instance, String body) {
        String[] words = body.split(" ");
        String kind = words[3], sender = sentBy.get(body);
        if (kind.equals("wrong")) {
            return Outcome.ROLLBACK;
        }
        if (kind.equals("sick") && instance.equals(sender)) {
            throw new IllegalStateException("this instance cannot reach the database");
        }
        if (sender == null || kind.equals("unsure") && instance.equals(sender)) {
            return Outcome.UNKNOWN;
        }
        if (database.contains(body)) {
            return Outcome.COMMIT;
        }
        history.note("denied", instance, words);
        checked.getOrDefault(body, new CountDownLatch(1)).countDown();
        return Outcome.ROLLBACK;
    }
}
