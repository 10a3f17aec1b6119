import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.Collections;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.stream.LongStream;
import org.apache.rocketmq.client.apis.ClientConfiguration;
import org.apache.rocketmq.client.apis.ClientServiceProvider;
import org.apache.rocketmq.client.apis.message.Message;
import org.apache.rocketmq.client.apis.producer.Producer;

/**
 * RocketMQ's official gRPC client as a load. A line "ENDPOINT THREADS MILLIS BYTES" on standard input is answered as
 * the command load of ../rocketmq/Load.java is.
 */
public class Send {
    private static final String TOPIC = "benchmark";
    private static final ClientServiceProvider PROVIDER = ClientServiceProvider.loadService();
    private static final ExecutorService THREADS = Executors.newCachedThreadPool();
    private static final Map<String, Producer> PRODUCERS = new HashMap<>();

    public static void main(String[] args) throws Exception {
        System.out.println("> ok");
        BufferedReader in = new BufferedReader(new InputStreamReader(System.in));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            try {
                String[] w = line.split(" ");
                System.out.println("> ok "
                    + load(producer(w[0]), Integer.parseInt(w[1]), Long.parseLong(w[2]), Integer.parseInt(w[3])));
            } catch (Exception e) {
                System.out.println("> error " + (e + " " + e.getCause()).replace('\n', ' '));
            }
        }
        System.exit(0);
    }

    private static Producer producer(String endpoint) throws Exception {
        if (!PRODUCERS.containsKey(endpoint)) {
            ClientConfiguration c = ClientConfiguration.newBuilder().setEndpoints(endpoint).enableSsl(false)
                .setRequestTimeout(java.time.Duration.ofSeconds(15)).build();
            PRODUCERS.put(endpoint, PROVIDER.newProducerBuilder().setClientConfiguration(c).setTopics(TOPIC).build());
        }
        return PRODUCERS.get(endpoint);
    }

    private static String load(Producer producer, int threads, long millis, int bytes) throws Exception {
        Message m = PROVIDER.newMessageBuilder().setTopic(TOPIC).setBody(new byte[bytes]).build();
        long warm = System.nanoTime() + 100_000_000;
        long end = warm + millis * 1_000_000;
        Callable<LongStream> sender = () -> {
            LongStream.Builder took = LongStream.builder();
            for (long began = System.nanoTime(); began < end; began = System.nanoTime()) {
                producer.send(m);
                long now = System.nanoTime();
                if (now >= warm) {
                    took.add(now - began);
                }
            }
            return took.build();
        };
        LongStream.Builder took = LongStream.builder();
        for (var result : THREADS.invokeAll(Collections.nCopies(threads, sender))) {
            result.get().forEach(took);
        }
        long[] all = took.build().sorted().toArray();
        return all.length + " " + all[all.length / 2] / 1e3 + " " + all[(int) (all.length * 0.99)] / 1e3;
    }
}
