import java.util.List;
import java.util.Map;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/** One line from the harness. scenario.go, members.go and players.go explain the fields. */
public final class Order {
    private static final Pattern RUN = Pattern.compile("(.)\\{(\\d+)}");

    public String play = "";
    public boolean stop;
    public String nameServer = "";
    public String endpoint = "";
    public Map<String, String> names = Map.of();
    public Scenario scenario;

    /** What one application does. */
    public static final class Scenario {
        public String type = "";
        public String sender = "";
        public String checker = "";
        public boolean peer;
        public List<Consumer> consumers = List.of();
        public List<Step> steps = List.of();
    }

    /** A consumer in a group of its own. */
    public static final class Consumer {
        public String name = "";
        public String kind = "";
        public String topic = "";
        public String tags = "";
        public String sql = "";
        public boolean deaf;
        public boolean late;
        public int retries;
        public String failure = "";
        public String relay = "";
        public int batch;
        public long invisibleMs;
        public List<String> liteTopics = List.of();
        public String model = "";
        public int members;
    }

    /** One send, and what the application does with its message later. */
    public static final class Step {
        public String label = "";
        public String how = "";
        public int count;
        public String again = "";
        public String topic = "";
        public String tag = "";
        public List<String> keys = List.of();
        public Map<String, String> properties = Map.of();
        public int moreProperties;
        public int flag;
        public int size;
        public boolean noise;
        public String orderKey = "";
        public String liteTopic = "";
        public Integer priority;
        public int level;
        public String timer = "";
        public long delayMs;
        public String cancel = "";
        public String local = "";
        public boolean slow;
        public String early = "";
        public String truth = "";
        public int unknowns;
        public int fails;
        public long workMs;
        public Change change;
        public int finished;
    }

    /** What a step changes in the subscriptions of a lite group's member. */
    public static final class Change {
        public int member;
        public String option = "";
        public int offset;
        public int tail;
        public boolean loserIsBusy;
    }

    /** Writes out a text in which x{3} stands for xxx. */
    static String expand(String text) {
        return RUN.matcher(text).replaceAll(
            run -> Matcher.quoteReplacement(run.group(1).repeat(Integer.parseInt(run.group(2)))));
    }
}
