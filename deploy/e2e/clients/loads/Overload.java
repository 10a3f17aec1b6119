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
import java.util.concurrent.TimeoutException;
import java.util.concurrent.locks.LockSupport;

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

    /**
     * Sends at an even pace, whether or not answers come. The result leaves the first seconds out. It is "BEGUN
     * CONFIRMED FAILED UNCONSUMED LONGEST_LAG_MILLIS FIRST_FAILURE". The lag lasts from a confirmation to the listener.
     */
    String offer(double perSecond, int seconds, int leftOut, boolean synchronous) throws Exception {
        var answers = new ArrayList<CompletableFuture<Send>>();
        long began = System.nanoTime();
        long from = began + TimeUnit.SECONDS.toNanos(leftOut), to = began + TimeUnit.SECONDS.toNanos(seconds);
        for (long due = began; due < to && System.nanoTime() < to; due += (long) (1e9 / perSecond)) {
            LockSupport.parkNanos(due - System.nanoTime());
            answers.add(send(synchronous));
        }
        List<Send> sends = answers.stream().map(CompletableFuture::join).toList();
        List<Send> judged = sends.stream().filter(s -> s.began >= from).toList();
        List<Send> failed = judged.stream().filter(s -> s.failure != null).toList();
        long confirmed = sends.stream().filter(s -> s.failure == null && from <= s.ended && s.ended < to).count();
        String firstFailure = failed.isEmpty() ? "" : String.valueOf(rootOf(failed.get(0).failure)).replace('\n', ' ');
        return judged.size() + " " + confirmed + " " + failed.size() + " " + lagOf(sends) + " " + firstFailure;
    }

    private static Throwable rootOf(Throwable e) {
        return e.getCause() == null ? e : rootOf(e.getCause());
    }

    /** Waits for the confirmed messages, and returns "UNCONSUMED LONGEST_LAG_MILLIS". */
    private String lagOf(List<Send> sends) throws Exception {
        long unconsumed = 0, longest = 0, deadline = System.nanoTime() + TimeUnit.SECONDS.toNanos(CONSUMER_SECONDS);
        for (Send s : sends.stream().filter(s -> s.failure == null).toList()) {
            try {
                long came = arrivalOf(s.number).get(deadline - System.nanoTime(), TimeUnit.NANOSECONDS);
                longest = Math.max(longest, came - s.ended);
            } catch (TimeoutException e) {
                unconsumed++;
            }
        }
        return unconsumed + " " + TimeUnit.NANOSECONDS.toMillis(longest);
    }

    @Override
    public void close() {
        Loads.closeLater(consumer);
        Loads.closeLater(sender);
    }
}
