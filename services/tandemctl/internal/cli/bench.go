package cli

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/services/tandemctl/internal/bench"
)

// benchFlags are the flags of bench put, stream and get.
type benchFlags struct {
	bench.Options

	verb string
	size byteSize
}

const (
	mostConcurrency = 1 << 16
	// benchBytes bounds the bodies under way.
	benchBytes = 1 << 30
)

func (a *app) benchCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "bench put|get|stream",
		Short: "Measure a running cluster: rates, percentiles, a histogram",
		Long: "Send or read messages for a while, and print the rates, how often each status was answered, and the\n" +
			"latency as percentiles and a histogram. Ctrl-C ends the run early and prints the results so far. The\n" +
			"command loads the cluster as hard as it can, and the messages that it sends stay in the commit log.",
		Example: "  tandemctl bench stream --size 200 -c 512\n" +
			"  tandemctl bench put --for 1m --acks 2 -o json\n" +
			"  tandemctl bench get --topic orders --count 1000000",
		Args: a.unknownCommand,
		RunE: func(cmd *cobra.Command, _ []string) error { return wantsCommand(cmd) },
	}
	cmd.AddCommand(
		a.oneBench("put", "Measure sends with one call for each message"),
		a.oneBench("stream", "Measure sends over one stream, as with `put --stream`"),
		a.oneBench("get", "Measure reads, by reading the messages of a topic again and again"))
	return cmd
}

func (a *app) oneBench(verb, short string) *cobra.Command {
	f := benchFlags{verb: verb, size: 200}
	cmd := &cobra.Command{
		Use: verb, Short: short, Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if f.Count > 0 && !cmd.Flags().Changed("for") {
				f.For = 0
			}
			if err := f.check(); err != nil {
				return err
			}
			f.Size, f.Timeout = int(f.size), a.timeout
			return a.with(cmd.Context(), func(c *client.Client) error { return a.bench(cmd.Context(), c, &f) })
		},
	}
	fs := cmd.Flags()
	fs.StringVarP(&f.Topic, "topic", "t", "bench", "topic to send to or read from")
	fs.Int32Var(&f.Queue, "queue", -1, "`id` of the queue to use; -1 uses all queues in turn")
	fs.IntVarP(&f.Concurrency, "concurrency", "c", 64, "number of calls that run at the same time")
	fs.DurationVar(&f.For, "for", 10*time.Second, "stop after this `time`; with --count, the default does not apply")
	fs.Int64Var(&f.Count, "count", 0, "stop after this many messages; with 0, only --for ends the run")
	if verb == "get" {
		fs.Int32Var(&f.MaxMessages, "max", 32, "largest number of messages to read in one call")
		return cmd
	}
	fs.Var(&f.size, "size", "`size` of each body")
	fs.Int32Var(&f.Acks, "acks", -1, "number of slaves that must confirm a message; -1 uses the setting of the storage")
	fs.DurationVar(&f.Wait, "wait", 0, "longest `time` to wait for slaves; 0 uses the setting of the storage")
	return cmd
}

func (f *benchFlags) check() error {
	switch {
	case f.Topic == "":
		return usagef("--topic is empty")
	case f.Queue < -1:
		return usagef("--queue %d is negative", f.Queue)
	case f.Concurrency < 1 || f.Concurrency > mostConcurrency:
		return usagef("--concurrency %d is not within 1 and %d", f.Concurrency, mostConcurrency)
	case f.For < 0 || f.For == 0 && f.Count == 0:
		return usagef("--for %v is not above 0", f.For)
	case f.Count < 0:
		return usagef("--count %d is negative", f.Count)
	case f.size < 1 || int64(f.size) > benchBytes/int64(f.Concurrency):
		return usagef("--size %v is not within 1 and %v, which is the limit with --concurrency %d",
			&f.size, new(byteSize(benchBytes/f.Concurrency)), f.Concurrency)
	case f.Acks < -1:
		return usagef("--acks %d is negative", f.Acks)
	case f.Wait < 0:
		return usagef("--wait %v is negative", f.Wait)
	case f.MaxMessages < 0 || f.MaxMessages > 1024:
		return usagef("--max %d is not within 1 and 1024", f.MaxMessages)
	}
	return nil
}

// bench runs one load and prints its result.
func (a *app) bench(ctx context.Context, c *client.Client, f *benchFlags) (err error) {
	var queues []*client.Queue
	if f.verb == "get" { // either call makes the first connection, which is not to be measured
		queues, err = a.queuesOf(ctx, c.Reader(), &readFlags{topic: f.Topic, queue: f.Queue})
	} else {
		find, cancel := context.WithTimeout(ctx, a.timeout)
		defer cancel()
		_, err = c.FindMaster(find)
	}
	if err != nil {
		return err
	}
	if !a.json() {
		say(a.errOut, f.intent())
	}
	var r *bench.Result
	switch f.verb {
	case "put":
		r = bench.Put(ctx, c, f.Options)
	case "stream":
		r = bench.Stream(ctx, c, f.Options)
	default:
		r = bench.Get(ctx, c.Reader(), queues, f.Options)
	}
	if err := a.printBench(f, r, ctx.Err() != nil); err != nil {
		return err
	}
	if f.verb == "get" {
		return r.Err
	}
	return cmp.Or(r.Err, a.putVerdict(context.WithoutCancel(ctx), c, f, r))
}

// intent says what is about to be done.
func (f *benchFlags) intent() string {
	until := ""
	if f.Count > 0 {
		until = fmt.Sprintf(" %d times", f.Count)
	}
	if f.For > 0 {
		until += fmt.Sprintf(" for %s", human.Duration(f.For))
	}
	what := fmt.Sprintf("sending bodies of %s to", human.Size(int64(f.Size)))
	if f.verb == "get" {
		what = "reading"
	}
	return fmt.Sprintf("%s topic %s%s, %d at a time; Ctrl-C ends it early", what, f.Topic, until, f.Concurrency)
}
