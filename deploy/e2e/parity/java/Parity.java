import com.alibaba.fastjson.JSON;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.nio.charset.StandardCharsets;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;

/** Plays many scenarios side by side. It reads orders and writes events, one JSON object a line. */
public final class Parity {
    static final ExecutorService THREADS = Executors.newCachedThreadPool();

    private Parity() {
    }

    public static void main(String[] args) throws IOException {
        Map<String, Play> plays = new HashMap<>();
        var in = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        for (String line = in.readLine(); line != null; line = in.readLine()) {
            Order order = JSON.parseObject(line, Order.class);
            if (order.stop) {
                plays.remove(order.play).stop();
            } else {
                Play play = new Play(order);
                plays.put(order.play, play);
                THREADS.execute(play::run);
            }
        }
        Runtime.getRuntime().halt(0);
    }

    /** The mark sets events apart from what the libraries print. */
    static void print(Map<String, Object> event) {
        System.out.println("> " + JSON.toJSONString(event));
    }
}
