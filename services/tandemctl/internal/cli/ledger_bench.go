package cli

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/services/tandemctl/internal/bench"
)

// ledgerBenchFlags are the flags of ledger bench.
type ledgerBenchFlags struct {
	bench.LedgerOptions

	size byteSize
	yes  bool
}

func (a *app) ledgerBenchCommand() *cobra.Command {
	f := ledgerBenchFlags{size: 1 << 10}
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure how fast the ledger group accepts appends",
		Long: "Append random entries for a while. Then print the entries and bytes per second, and the latency from\n" +
			"each call to its acknowledgement. The entries stay in the log.",
		Example: "  tandemctl ledger bench\n" +
			"  tandemctl ledger bench --stream --size 256 --for 30s\n" +
			"  tandemctl ledger bench --callers 64 --batch 16",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error { return a.ledgerBench(cmd.Context(), &f) },
	}
	fs := cmd.Flags()
	fs.IntVar(&f.Callers, "callers", 16, "number of calls or streams that run at the same time")
	fs.Var(&f.size, "size", "`size` of each body")
	fs.IntVar(&f.Batch, "batch", 0, "append this many entries in one call")
	fs.BoolVar(&f.Stream, "stream", false, "append over streams instead of separate calls")
	fs.BoolVar(&f.NoKey, "no-key", false, "append without idempotence keys")
	fs.DurationVar(&f.For, "for", 10*time.Second, "how long the benchmark runs")
	yesFlag(cmd, &f.yes)
	return cmd
}

func (f *ledgerBenchFlags) check() error {
	switch {
	case f.Callers < 1 || f.Callers > 4096:
		return usagef("--callers %d is not within 1 and 4096", f.Callers)
	case f.size < 1:
		return usagef("--size %v is not above 0", &f.size)
	case f.Batch < 0 || f.Batch > 4096:
		return usagef("--batch %d is not within 1 and 4096", f.Batch)
	case f.Batch > 0 && f.Stream:
		return usagef("give either --batch or --stream")
	case f.For <= 0:
		return usagef("--for %v is not above 0", f.For)
	}
	return nil
}

func (a *app) ledgerBench(ctx context.Context, f *ledgerBenchFlags) error {
	if err := f.check(); err != nil {
		return err
	}
	return a.withLedger(func(c *ledger.Client) error {
		b, err := c.Bounds(ctx, ledger.Linearizable)
		if err != nil {
			return err
		}
		if err := a.confirm(f.yes, "The log has %d entries; those of the bench stay in it. Go on?", b.GetCommittedIndex()+1-b.GetFirstIndex()); err != nil {
			return err
		}
		f.Size = int(f.size)
		r := bench.Append(ctx, c, f.LedgerOptions)
		return errors.Join(a.printLedgerBench(r), r.Err)
	})
}

// ledgerBenchResult is bench's JSON.
type ledgerBenchResult struct {
	Entries      int64   `json:"entries,string"`
	Seconds      float64 `json:"seconds"`
	EntriesPerS  float64 `json:"entriesPerSecond"`
	BytesPerS    float64 `json:"bytesPerSecond"`
	P50Micros    int64   `json:"p50Micros"`
	P99Micros    int64   `json:"p99Micros"`
	LongestMicro int64   `json:"longestMicros"`
}

func (a *app) printLedgerBench(r *bench.Result) error {
	n, took := r.Messages, r.Took
	rate, byteRate := float64(n)/took.Seconds(), float64(r.Bytes)/took.Seconds()
	p50, p99, most := r.Latency.Percentile(0.5), r.Latency.Percentile(0.99), r.Latency.Percentile(1)
	if a.json() {
		return printJSON(a.out, ledgerBenchResult{n, took.Seconds(), rate, byteRate, p50.Microseconds(), p99.Microseconds(), most.Microseconds()})
	}
	table(a.out, []string{"ENTRIES", "TIME", "ENTRIES/S", "BYTES/S", "P50", "P99", "LONGEST"}, [][]string{{
		itoa(n), human.Duration(took), itoa(int64(rate)), human.Size(int64(byteRate)), fineDuration(p50), fineDuration(p99), fineDuration(most),
	}})
	return nil
}
