package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// appendFlags are the flags of ledger append.
type appendFlags struct {
	bodyFlags
	noKey   bool
	channel int32
	quiet   bool
	trace   bool
}

func (a *app) ledgerAppendCommand() *cobra.Command {
	var f appendFlags
	cmd := &cobra.Command{
		Use:   "append [BODY...]",
		Short: "Append entries and print the index of each",
		Long: "Append one entry whose body is the arguments, or all of stdin if there are no arguments. With -f the\n" +
			"command appends one entry for each line of a file (- is stdin). Each append is retried until\n" +
			"--timeout, and is stored exactly once. If the leader records a trace of an append, the trace id is\n" +
			"printed on stderr.\n\n" +
			"An entry is committed once its index is printed. Exit code 1 with APPEND_UNKNOWN means that the\n" +
			"entry may be stored, now or later.",
		Example: "  tandemctl ledger append hello\n" +
			"  tandemctl ledger append --count 100000 --number --stream --quiet load\n" +
			"  seq 1000 | tandemctl ledger append -f - --batch 100",
		RunE: func(cmd *cobra.Command, args []string) error { return a.ledgerAppend(cmd.Context(), &f, args) },
	}
	fs := cmd.Flags()
	fs.StringVarP(&f.file, "file", "f", "", "append each line of this `file`; - is stdin")
	fs.IntVar(&f.count, "count", 1, "append the entry this many times")
	fs.BoolVar(&f.number, "number", false, "add a running number to the end of each body")
	fs.IntVar(&f.batch, "batch", 0, "append this many entries in one call")
	fs.BoolVar(&f.stream, "stream", false, "append over one stream, without waiting for one entry before the next")
	fs.BoolVar(&f.noKey, "no-key", false,
		"append without idempotence keys, so that an append with an unknown outcome is not retried")
	fs.Int32Var(&f.channel, "channel", 0, "number for your own use, which is stored with each entry")
	fs.BoolVar(&f.trace, "trace", false,
		"have the nodes record a trace of each call, or of a stream's first requests, whatever their sampleRatio")
	fs.BoolVarP(&f.quiet, "quiet", "q", false, "print only the totals at the end")
	return cmd
}

func (a *app) ledgerAppend(ctx context.Context, f *appendFlags, args []string) error {
	if err := f.check(args, "entry"); err != nil {
		return err
	}
	bodies, failed, err := a.bodies(&f.bodyFlags, args)
	if err != nil {
		return err
	}
	if f.number {
		bodies = numbered(bodies)
	}
	if f.trace {
		ctx = tracing.Request(ctx)
	}
	return a.withLedger(func(c *ledger.Client) error {
		t := &appendTally{a: a, quiet: f.quiet, began: time.Now()}
		appender := c.Appender(ledger.AppenderOptions{NoKey: f.noKey, Channel: f.channel, OnRetry: func(err error, _ time.Duration) { t.trouble.tell(a, err) }})
		if f.trace {
			defer func() { t.reportTrace(a, "leader", t.quiet, t.total) }()
		}
		var err error
		switch {
		case f.stream:
			err = t.stream(ctx, appender, bodies)
		case f.batch > 0:
			err = t.batches(ctx, appender, bodies, f.batch)
		default:
			err = t.each(ctx, appender, bodies)
		}
		return errors.Join(*failed, t.end(err))
	})
}

// numbered ends each body with its number.
func numbered(bodies iter.Seq[[]byte]) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		n := 0
		for body := range bodies {
			n++
			if !yield(fmt.Appendf(slices.Clone(body), " %d", n)) {
				return
			}
		}
	}
}

// appended is a line of append's JSON.
type appended struct {
	Index    int64  `json:"index,string"`
	Term     int64  `json:"term,string,omitempty"` // 0: over a stream it is not reported
	Size     int    `json:"size"`
	Repeated bool   `json:"repeated,omitempty"`
	TraceID  string `json:"traceId,omitempty"`
}

// appendTally prints where entries stand and sums them up.
type appendTally struct {
	a      *app
	quiet  bool
	rows   *stream
	total  int
	failed int
	began  time.Time

	trouble trouble
	traceNames
}

func (t *appendTally) each(ctx context.Context, ap *ledger.Appender, bodies iter.Seq[[]byte]) error {
	for body := range bodies {
		one, cancel := context.WithTimeout(ctx, t.a.timeout)
		r, err := ap.Append(one, body)
		cancel()
		if err != nil {
			t.failed++
			return err
		}
		if err := t.add(appended{r.GetIndex(), r.GetTerm(), len(body), r.GetRepeated(), r.GetTraceId()}); err != nil {
			return err
		}
		t.nameTrace(t.a)
	}
	return nil
}

func (t *appendTally) batches(ctx context.Context, ap *ledger.Appender, bodies iter.Seq[[]byte], size int) error {
	for batch := range chunks(bodies, size) {
		one, cancel := context.WithTimeout(ctx, t.a.timeout)
		r, err := ap.AppendBatch(one, batch)
		cancel()
		if err != nil {
			t.failed += len(batch)
			return err
		}
		for i, index := range r.GetIndexes() {
			row := appended{Index: index, Term: r.GetTerm(), Size: len(batch[i]), TraceID: r.GetTraceId()}
			if err := t.add(row); err != nil {
				return err
			}
		}
	}
	return nil
}

func (t *appendTally) stream(ctx context.Context, ap *ledger.Appender, bodies iter.Seq[[]byte]) error {
	return sendAll(ctx, ap.Stream, bodies, func(s *ledger.Sender, body []byte, done func(error)) error {
		_, err := s.Send(ctx, body, func(o ledger.Outcome) {
			err := o.Err
			if err != nil {
				t.failed++
			} else {
				err = t.add(appended{Index: o.Index, Size: len(body), TraceID: o.TraceID})
			}
			done(err)
		})
		return err
	})
}

func (t *appendTally) add(e appended) error {
	t.total++
	t.trouble, t.firstTrace = trouble{}, cmp.Or(t.firstTrace, e.TraceID)
	switch {
	case t.quiet:
		return nil
	case t.a.json():
		return printJSON(t.a.out, e)
	case t.total > maxRows:
		if t.total == maxRows+1 {
			say(t.a.out, "...")
		}
		return nil
	}
	if t.rows == nil {
		t.rows = &stream{w: t.a.out, header: []string{"INDEX", "TERM", "SIZE", ""}, widths: []int{12, 6, 8, 0}}
	}
	term, note := "-", ""
	if e.Term > 0 {
		term = itoa(e.Term)
	}
	if e.Repeated {
		note = "stored by an earlier try"
	}
	if e.TraceID != t.rowsTrace {
		t.nameTrace(t.a)
	}
	t.rowsTrace = e.TraceID
	t.rows.row(itoa(e.Index), term, itoa(e.Size), note)
	return nil
}

// end prints the sum of several and returns the error of the command.
func (t *appendTally) end(err error) error {
	t.nameTrace(t.a)
	if !t.a.json() && (t.total+t.failed > 1 || t.quiet) {
		took := time.Since(t.began)
		sayf(t.a.out, "%d of %d committed in %s (%.0f/s)\n", t.total, t.total+t.failed, human.Duration(took), float64(t.total)/took.Seconds())
	}
	return err
}
