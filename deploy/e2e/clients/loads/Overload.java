import java.io.Closeable;
import java.nio.ByteBuffer;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.Executor;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.locks.LockSupport;
import java.util.function.ToLongFunction;

/** Overload is a producer with the client's own timeout and retries, and a push consumer of its topic. */
final class Overload implements Closeable {
    private static final ExecutorService CALLERS = Executors.newCachedThreadPool();
    private static final long START_SECONDS = 90;
    private static final long CONSUMER_SECONDS = 20;

    /** Send has its times in nanoseconds. Its failure is null if it was confirmed. */
    private record Send(long number, long began, long ended, Throwable failure) {
    }

    /** The time at which the listener has first got each message, by the message's number. */
    private final ConcurrentHashMap<Long, CompletableFuture<Long>> arrivals = new ConcurrentHashMap<>();
    private final Closeable consumer;
    private final Loads.Sender sender;
    private final int bodyBytes;
    private long made;

    /** Returns when the consumer has got a first message. */
    Overload(Loads.Client client, String endpoint, String topic, String group, int bodyBytes) throws Exception {
        this.bodyBytes = bodyBytes;
        consumer = client.consumer(endpoint, topic, group, "*", Loads.USUAL_PULL,
            number -> arrivalOf(number).complete(System.nanoTime()));
        sender = client.sender(endpoint, topic, true);
        for (long began = System.nanoTime(); ; LockSupport.parkNanos(TimeUnit.SECONDS.toNanos(1))) {
            Send first = send(true).get(); // RocketMQ's slave needs some seconds to find its master.
            if (first.failure == null) {
                arrivalOf(first.number).get(START_SECONDS, TimeUnit.SECONDS);
                return;
            }
            if (System.nanoTime() - began > TimeUnit.SECONDS.toNanos(START_SECONDS)) {
                throw new IllegalStateException("no send is confirmed", first.failure);
            }
        }
    }

    private CompletableFuture<Long> arrivalOf(long number) {
        return arrivals.computeIfAbsent(number, n -> new CompletableFuture<>());
    }

    /** A synchronous send gets a thread of its own, so that it keeps no other send waiting. */
    private CompletableFuture<Send> send(boolean synchronous) {
        long number = made++, began = System.nanoTime();
        byte[] body = ByteBuffer.allocate(bodyBytes).putLong(number).array();
        Callable<CompletableFuture<?>> call = () -> {
            if (!synchronous) {
                return sender.sendAsync(body);
            }
            sender.send(body, "usual", null);
            return CompletableFuture.completedFuture(null);
        };
        Executor caller = synchronous ? CALLERS : Runnable::run;
        return CompletableFuture.supplyAsync(() -> {
            try {
                return call.call().thenAccept(result -> { });
            } catch (Exception e) {
                throw new CompletionException(e);
            }
        }, caller).thenCompose(answer -> answer)
            .handle((result, failure) -> new Send(number, began, System.nanoTime(), failure));
    }

    /** Sends at an even pace, whether or not answers come, and returns when all have come. */
    private List<Send> sendEvenly(double perSecond, long began, long to, boolean synchronous) {
        var answers = new ArrayList<CompletableFuture<Send>>();
        for (long due = began; due < to && System.nanoTime() < to; due += (long) (1e9 / perSecond)) {
            LockSupport.parkNanos(due - System.nanoTime());
            answers.add(send(synchronous));
        }
        return answers.stream().map(CompletableFuture::join).toList();
    }

    /**
     * Sends at an even pace. The result leaves the first seconds out. It is "BEGUN CONFIRMED FAILED UNCONSUMED
     * LONGEST_LAG_MILLIS FIRST_FAILURE". The lag lasts from a confirmation to the listener.
     */
    String offer(double perSecond, int seconds, int leftOut, boolean synchronous) throws Exception {
        long began = System.nanoTime();
        long from = began + TimeUnit.SECONDS.toNanos(leftOut), to = began + TimeUnit.SECONDS.toNanos(seconds);
        List<Send> sends = sendEvenly(perSecond, began, to, synchronous);
        List<Send> judged = sends.stream().filter(s -> s.began >= from).toList();
        List<Send> failed = judged.stream().filter(s -> s.failure != null).toList();
        long confirmed = sends.stream().filter(s -> s.failure == null && from <= s.ended && s.ended < to).count();
        List<Send> consumed = awaitConsumed(sends);
        long lag = Math.max(0, consumed.stream().mapToLong(s -> cameAt(s) - s.ended).max().orElse(0));
        long unconsumed = sends.stream().filter(s -> s.failure == null).count() - consumed.size();
        return judged.size() + " " + confirmed + " " + failed.size() + " " + unconsumed + " "
            + TimeUnit.NANOSECONDS.toMillis(lag) + " " + firstFailureOf(failed);
    }

    /**
     * Sends asynchronously at an even pace. The result is "BEGUN FAILED UNCONSUMED SEND_P99_NANOS DELIVERY_P99_NANOS
     * FIRST_FAILURE". A delivery lasts from the beginning of a send to the listener.
     */
    String time(double perSecond, int seconds) throws Exception {
        long began = System.nanoTime();
        List<Send> sends = sendEvenly(perSecond, began, began + TimeUnit.SECONDS.toNanos(seconds), false);
        List<Send> failed = sends.stream().filter(s -> s.failure != null).toList(), consumed = awaitConsumed(sends);
        return sends.size() + " " + failed.size() + " " + (sends.size() - failed.size() - consumed.size()) + " "
            + p99Of(sends, s -> s.ended - s.began) + " " + p99Of(consumed, s -> cameAt(s) - s.began) + " "
            + firstFailureOf(failed);
    }

    private static long p99Of(List<Send> sends, ToLongFunction<Send> time) {
        return sends.stream().mapToLong(time).sorted().skip(sends.size() * 99L / 100).findFirst().orElse(0);
    }

    private static String firstFailureOf(List<Send> failed) {
        return failed.isEmpty() ? "" : String.valueOf(rootOf(failed.get(0).failure)).replace('\n', ' ');
    }

    private static Throwable rootOf(Throwable e) {
        return e.getCause() == null ? e : rootOf(e.getCause());
    }

    /** Waits for the confirmed messages, and returns those that have reached the listener. */
    private List<Send> awaitConsumed(List<Send> sends) throws Exception {
        List<Send> confirmed = sends.stream().filter(s -> s.failure == null).toList();
        var all = confirmed.stream().map(s -> arrivalOf(s.number)).toArray(CompletableFuture<?>[]::new);
        CompletableFuture.allOf(all).completeOnTimeout(null, CONSUMER_SECONDS, TimeUnit.SECONDS).get();
        return confirmed.stream().filter(s -> arrivalOf(s.number).isDone()).toList();
    }

    private long cameAt(Send consumed) {
        return arrivalOf(consumed.number).join();
    }

    @Override
    public void close() {
        Loads.closeLater(consumer);
        Loads.closeLater(sender);
    }
}
