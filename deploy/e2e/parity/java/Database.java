import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.TimeUnit;

/** The local transactions of an application, and the checker that all its instances answer from. */
final class Database {
    static final String COMMIT = "commit";
    static final String ROLLBACK = "rollback";
    static final String UNKNOWN = "unknown";
    /** Longer than the time between two checks. */
    private static final long SLOW_CHECK_MS = 1200;
    /** Lets the answer to a check reach the server before the sender's outcome. Either order is right. */
    private static final long HEAD_START_MS = 500;

    private final Play play;
    private final Map<String, String> rows = new ConcurrentHashMap<>();
    private final Map<String, Integer> checks = new ConcurrentHashMap<>();
    private final Map<String, CountDownLatch> asked = new ConcurrentHashMap<>();

    Database(Play play) {
        this.play = play;
    }

    /** Runs the local transaction of a step, and returns what its sender says. A slow one outlasts a check. */
    String execute(Order.Step step) throws InterruptedException {
        if (step.slow && asked(step.label).await(Play.PATIENCE_MS, TimeUnit.MILLISECONDS)) {
            play.pause(HEAD_START_MS);
        }
        rows.put(step.label, step.truth);
        return step.local;
    }

    private CountDownLatch asked(String label) {
        return asked.computeIfAbsent(label, key -> new CountDownLatch(1));
    }

    /** Answers a check at an instance, which is "sender" or "peer". */
    String check(String instance, byte[] body, Map<String, String> values) {
        String label = Play.label(body);
        Order.Step step = play.step(label);
        play.say("check", instance, label, values);
        try {
            misbehave(instance, values);
            // A check must not make up for a server that has ignored the sender's own outcome.
            if (step.local.equals(step.truth) && !step.slow && values.get("topic").equals(play.name("in"))) {
                return UNKNOWN;
            }
            if (checks.merge(label, 1, Integer::sum) <= step.unknowns) {
                return UNKNOWN;
            }
            return rows.getOrDefault(label, step.early.isEmpty() ? UNKNOWN : step.early);
        } finally {
            asked(label).countDown();
        }
    }

    private void misbehave(String instance, Map<String, String> values) {
        String checker = play.order.scenario.checker;
        if (checker.equals("counts")) {
            Integer.parseInt(values.get("property TRANSACTION_CHECK_TIMES"));
        } else if (checker.equals("slow")) {
            play.pause(SLOW_CHECK_MS);
        } else if (instance.equals("sender") && !checker.isEmpty()) {
            if (checker.equals("hangs")) {
                play.pause(Long.MAX_VALUE);
            }
            throw new IllegalStateException("the checker has no database");
        }
    }
}
