import java.util.List;

/**
 * Loads that use one feature each, by RocketMQ's classic client, its admin tool and its gRPC client. Commands come from
 * standard input, one a line:
 *
 * <pre>
 * NAME_SERVER NAME COUNT live|reply|backlog|query|admin|start broker=ADDRESS grpc=ADDRESS [OPTION[=VALUE] ...]
 * NAME_SERVER NAME 0 run
 * NAME_SERVER NAME 0 leave
 * </pre>
 *
 * The first command prepares a load: it makes topics and groups, and starts clients. The method of each verb describes
 * its options. The command run does the work that counts, and leave stops the clients.
 *
 * An answer is "> ok DONE PER_SECOND P50_MICROS P99_MICROS", with 0 for what a command does not measure.
 */
public final class FeatureLoads {
    /** Work is the part of a load that counts. It throws unless all of it was done. */
    interface Work {
        Result run() throws Exception;
    }

    /** Result counts messages or calls. The percentiles are 0 unless the load has a pace. */
    record Result(long done, double perSecond, double p50Micros, double p99Micros) {
        static final Result NONE = new Result(0, 0, 0, 0);

        /** Returns the result of work that has begun at a System.nanoTime, and ends now. */
        static Result since(long began, long done) {
            return new Result(done, done * 1e9 / (System.nanoTime() - began), 0, 0);
        }
    }

    private Scene scene;
    private Work work;

    public static void main(String[] args) {
        var loads = new FeatureLoads();
        IO.println("> ok");
        for (String line = IO.readln(); line != null; line = IO.readln()) {
            try {
                Result r = loads.obey(List.of(line.split(" ")));
                IO.println("> ok " + r.done + " " + r.perSecond + " " + r.p50Micros + " " + r.p99Micros);
            } catch (Exception e) {
                IO.println("> error " + (e + " " + e.getCause()).replace('\n', ' '));
            }
        }
        System.exit(0);
    }

    private Result obey(List<String> words) throws Exception {
        switch (words.get(3)) {
            case "run" -> {
                return work.run();
            }
            case "leave" -> scene.close();
            default -> {
                scene = new Scene(words.get(0), words.get(1), Integer.parseInt(words.get(2)),
                    words.subList(4, words.size()));
                work = prepare(words.get(3));
            }
        }
        return Result.NONE;
    }

    private Work prepare(String verb) throws Exception {
        return switch (verb) {
            case "live" -> Traffic.live(scene);
            case "reply" -> Traffic.reply(scene);
            case "start" -> Traffic.start(scene);
            case "backlog" -> Stored.backlog(scene);
            case "query" -> Stored.query(scene);
            case "admin" -> AdminCalls.prepare(scene);
            default -> throw new IllegalArgumentException("no such command: " + verb);
        };
    }
}
