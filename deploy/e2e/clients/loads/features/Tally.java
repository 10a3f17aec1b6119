import java.nio.ByteBuffer;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.concurrent.atomic.AtomicLongArray;
import java.util.random.RandomGenerator;
import java.util.stream.IntStream;
import java.util.stream.LongStream;

/**
 * Tally notes which messages of a series one consumer group has got. A repeated message counts once, and a message of
 * another series does not count. So neither can stand in for a lost one.
 */
final class Tally {
    /** Series makes bodies that begin with its id, the number of the message and the time of its send. */
    record Series(long id, byte[] filler) {
        /** The option size is the length of a body. */
        static Series of(Scene scene) {
            var random = RandomGenerator.getDefault();
            byte[] filler = new byte[scene.number("size", 1024)];
            random.nextBytes(filler);
            return new Series(random.nextLong(), filler);
        }

        byte[] body(int number, long sentNanos) {
            return ByteBuffer.wrap(filler.clone()).putLong(id).putInt(number).putLong(sentNanos).array();
        }

        static int numberOf(byte[] body) {
            return ByteBuffer.wrap(body).getInt(Long.BYTES);
        }
    }

    private final Series series;
    /** The nanoseconds from the send to the listener, by the number of the message; 0 until it has come. */
    private final AtomicLongArray took;
    private final AtomicInteger missing = new AtomicInteger();
    private final CompletableFuture<Void> failure = new CompletableFuture<>();
    private volatile CompletableFuture<Void> complete = new CompletableFuture<>();

    Tally(Series series, int messages) {
        this.series = series;
        took = new AtomicLongArray(messages);
    }

    /** Announces further messages, before the first of them can come. */
    void expect(int messages) {
        complete = new CompletableFuture<>();
        missing.set(messages);
    }

    void note(ByteBuffer body) {
        if (body.getLong() != series.id) {
            return;
        }
        int number = body.getInt();
        long nanos = Math.max(1, System.nanoTime() - body.getLong());
        if (took.compareAndSet(number, 0, nanos) && missing.decrementAndGet() == 0) {
            complete.complete(null);
        }
    }

    void fail(Exception why) {
        failure.completeExceptionally(why);
    }

    /** Waits for all messages that were announced. */
    void await() throws Exception {
        try {
            CompletableFuture.anyOf(failure, complete).get(Scene.PATIENCE_NANOS, TimeUnit.NANOSECONDS);
        } catch (TimeoutException _) {
            throw new TimeoutException(missing + " confirmed messages have not reached the listener");
        }
    }

    /** Returns the nanoseconds from send to listener, of the messages from a number on. */
    LongStream times(int first) {
        return IntStream.range(first, took.length()).mapToLong(took::get);
    }
}
