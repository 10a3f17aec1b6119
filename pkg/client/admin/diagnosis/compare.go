package diagnosis

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Stretches of the comparison, bytes.
const (
	MinStretch = 4 << 10  // the storage's smallest
	shownBytes = 16       // of each log where they differ
	perCall    = 64 << 20 // summed by one call, so that progress is seen and no call takes long
)

// Why two logs differ.
const (
	WhyBytes   = "BYTES"
	WhyShorter = "SHORTER"
)

// Log is what a comparison needs of one node. The methods may be called concurrently.
type Log interface {
	Address() string
	Status(ctx context.Context) (*client.NodeStatus, error)
	Checksum(ctx context.Context, from, to, stretch int64) (*client.Checksums, error)
	Range(ctx context.Context, from, to int64, w io.Writer) (int64, error)
}

// CompareOptions say what Compare compares.
type CompareOptions struct {
	From    int64         // -1: the first offset that both logs have
	Until   string        // "end" of the longer log, "min" for the shorter log's end, or an offset
	Wait    time.Duration // for the shorter log to grow to Until
	Stretch int64         // bytes under one checksum

	Waiting func(missing int64)  // called while a log is too short
	Started func(from, to int64) // called with the range to compare
	Reached func(offset int64)   // called as the comparison advances
}

type comparer struct {
	CompareOptions

	a, b Log
}

// Compare proves that two logs are the same bytes, or finds the first that differs.
func Compare(ctx context.Context, a, b Log, o CompareOptions) (*Comparison, error) {
	v := &comparer{CompareOptions: o, a: a, b: b}
	began := time.Now()
	r := &Comparison{}
	until, err := v.agree(ctx, r)
	if err != nil {
		return nil, err
	}
	common := min(until, r.A.Written, r.B.Written)
	v.Started(r.From, common)
	r.To = common
	at, differs, err := v.walk(ctx, r.From, common)
	for err != nil && v.overtaken(ctx, r, at, common) {
		at, differs, err = v.walk(ctx, r.From, common)
	}
	if err != nil {
		return nil, err
	}
	switch {
	case differs != nil:
		r.To, r.Diff = at, differs
	case common < until:
		r.Diff = &Difference{Offset: common, Why: WhyShorter}
	default:
		r.Equal = true
	}
	r.Took = time.Since(began)
	return r, nil
}

// overtaken reports whether retention has removed the bytes at offset at, but not all before to, and moves r on.
func (v *comparer) overtaken(ctx context.Context, r *Comparison, at, to int64) bool {
	var now Comparison
	if v.ends(ctx, &now) != nil {
		return false
	}
	first := max(now.A.First, now.B.First)
	if first <= at || first >= to {
		return false
	}
	r.From, r.A.First, r.B.First = first, now.A.First, now.B.First
	r.Notes = append(r.Notes, fmt.Sprintf("retention removed %d to %d before it was compared", at, first))
	return true
}

// agree finds out where to begin and up to where to compare, and gives the shorter log time to get there.
func (v *comparer) agree(ctx context.Context, r *Comparison) (until int64, err error) {
	if err := v.ends(ctx, r); err != nil {
		return 0, err
	}
	r.From = max(r.A.First, r.B.First)
	if r.A.First != r.B.First {
		r.Notes = append(r.Notes, fmt.Sprintf("the logs begin at different offsets (retention): compared from %d", r.From))
	}
	if v.From >= 0 {
		if v.From < r.From {
			return 0, errdefs.Newf(errdefs.OutOfRange, "OFFSET_OUTSIDE", "--from %d lies before what both logs have", v.From).
				WithRemedy("the first offset that both have is %d", r.From)
		}
		r.From = v.From
	}
	switch v.Until {
	case "min":
		until = min(r.A.Written, r.B.Written)
	case "end":
		until = max(r.A.Written, r.B.Written)
	default:
		if until, err = strconv.ParseInt(v.Until, 10, 64); err != nil {
			return 0, err
		}
	}
	if until < r.From || min(r.A.Written, r.B.Written) < r.From {
		return 0, errdefs.Newf(errdefs.OutOfRange, "OFFSET_OUTSIDE", "there is nothing to compare: both logs reach %d only, and %d is where to begin",
			min(until, r.A.Written, r.B.Written), r.From).WithRemedy("compare with --from and --until inside of both logs")
	}
	return until, v.awaitEnds(ctx, r, until)
}

func (v *comparer) ends(ctx context.Context, r *Comparison) error {
	g, ctx := errgroup.WithContext(ctx)
	var who [2]*client.NodeStatus
	for i, one := range []struct {
		n  Log
		to *LogEnds
	}{{v.a, &r.A}, {v.b, &r.B}} {
		g.Go(func() error {
			st, err := one.n.Status(ctx)
			m := st.GetWatermarks()
			who[i], *one.to = st, LogEnds{one.n.Address(), m.GetFirstOffset(), m.GetWrittenOffset(), m.GetReadableOffset()}
			return err
		})
	}
	if err := g.Wait(); err != nil {
		return err
	}
	if a, b := who[0], who[1]; a.GetStartedAt() != nil && proto.Equal(a.GetStartedAt(), b.GetStartedAt()) &&
		a.GetNodeId() == b.GetNodeId() && a.GetBrokerName() == b.GetBrokerName() && a.GetCluster() == b.GetCluster() {
		return errdefs.Newf(errdefs.InvalidArgument, "SAME_NODE", "%s and %s are the same node, %s/%d: there is nothing to compare",
			r.A.Address, r.B.Address, a.GetBrokerName(), a.GetNodeId()).WithRemedy("name two nodes")
	}
	return nil
}

// awaitEnds gives both logs Wait to reach until.
func (v *comparer) awaitEnds(ctx context.Context, r *Comparison, until int64) error {
	deadline := time.Now().Add(v.Wait)
	for r.A.Written < until || r.B.Written < until {
		if time.Now().After(deadline) {
			return nil
		}
		v.Waiting(until - min(r.A.Written, r.B.Written))
		if !backoff.Sleep(ctx, 50*time.Millisecond) {
			return ctx.Err()
		}
		if err := v.ends(ctx, r); err != nil {
			return err
		}
	}
	return nil
}

// walk compares [from, to) and returns how far both are equal and, if that is not to, the difference there.
func (v *comparer) walk(ctx context.Context, from, to int64) (int64, *Difference, error) {
	for from < to {
		end := min(from+max(perCall/v.Stretch, 1)*v.Stretch, to)
		bad, upTo, err := v.compare(ctx, from, end, v.Stretch)
		if err != nil {
			return from, nil, err
		}
		if bad >= 0 {
			return v.narrow(ctx, bad, min(bad+v.Stretch, end), to)
		}
		from = upTo
		v.Reached(from)
	}
	return from, nil, nil
}

// compare returns the start of the first stretch that differs, or -1, and up to where both have been summed.
func (v *comparer) compare(ctx context.Context, from, to, stretch int64) (bad, upTo int64, err error) {
	var a, b *client.Checksums
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() (err error) { a, err = v.a.Checksum(gctx, from, to, stretch); return err })
	g.Go(func() (err error) { b, err = v.b.Checksum(gctx, from, to, stretch); return err })
	if err := g.Wait(); err != nil {
		return -1, from, err
	}
	upTo = min(a.GetToOffset(), b.GetToOffset(), to)
	n := int((upTo - from + stretch - 1) / stretch)
	if upTo <= from || len(a.GetChecksums()) < n || len(b.GetChecksums()) < n {
		return -1, from, errNoProgress
	}
	if a.GetToOffset() != b.GetToOffset() && (upTo-from)%stretch != 0 {
		// The last stretch of one is longer than the other's: only complete ones are comparable.
		upTo -= (upTo - from) % stretch
		if upTo == from {
			return -1, from, errNoProgress
		}
		n--
	}
	for i := range n {
		if a.GetChecksums()[i] != b.GetChecksums()[i] {
			return from + int64(i)*stretch, upTo, nil
		}
	}
	return -1, upTo, nil
}

// narrow finds the first byte that differs in [from, to), which has different checksums: halves it down to the smallest
// stretch and then reads the bytes, and a few more to show, up to limit.
func (v *comparer) narrow(ctx context.Context, from, to, limit int64) (int64, *Difference, error) {
	for to-from > MinStretch {
		half := max((to-from)/2/MinStretch, 1) * MinStretch
		bad, _, err := v.compare(ctx, from, from+half, half)
		if err != nil {
			return from, nil, err
		}
		if bad >= 0 {
			to = from + half
		} else {
			from += half
		}
	}
	shown := min(to+shownBytes, limit)
	var a, b bytes.Buffer
	g, gctx := errgroup.WithContext(ctx)
	g.Go(func() error { _, err := v.a.Range(gctx, from, shown, &a); return err })
	g.Go(func() error { _, err := v.b.Range(gctx, from, shown, &b); return err })
	if err := g.Wait(); err != nil {
		return from, nil, err
	}
	i := firstDifference(a.Bytes(), b.Bytes())
	if i >= int(to-from) {
		return from, nil, errdefs.Newf(errdefs.Aborted, "CHANGED", "the bytes from %d to %d differed a moment ago and are equal now", from, to).
			WithRemedy("a log was truncated or repaired meanwhile: run it again")
	}
	return from + int64(i), &Difference{Offset: from + int64(i), Why: WhyBytes, A: hexAt(a.Bytes(), i), B: hexAt(b.Bytes(), i)}, nil
}

// Comparison is the result, and the JSON line, of a comparison.
type Comparison struct {
	Equal bool          `json:"equal"`
	From  int64         `json:"from,string"`
	To    int64         `json:"to,string"` // compared up to here
	A     LogEnds       `json:"a"`
	B     LogEnds       `json:"b"`
	Diff  *Difference   `json:"difference,omitempty"`
	Notes []string      `json:"notes,omitempty"`
	Took  time.Duration `json:"-"`
}

// LogEnds says where a log begins and ends.
type LogEnds struct {
	Address  string `json:"address"`
	First    int64  `json:"first,string"`
	Written  int64  `json:"written,string"`
	Readable int64  `json:"readable,string"`
}

// Difference is the first place at which two logs differ.
type Difference struct {
	Offset int64  `json:"offset,string"`
	Why    string `json:"why"`         // BYTES, or SHORTER when one log ends there
	A      string `json:"a,omitempty"` // up to 16 bytes from Offset, hex
	B      string `json:"b,omitempty"`
}

// hexAt returns shownBytes of b from i on, in hex.
func hexAt(b []byte, i int) string { return fmt.Sprintf("% x", b[i:min(len(b), i+shownBytes)]) }

// firstDifference returns the first index at which a and b differ; the shorter one's length when it is the other's prefix.
func firstDifference(a, b []byte) int {
	n := min(len(a), len(b))
	for i := range n {
		if a[i] != b[i] {
			return i
		}
	}
	return n
}

var errNoProgress = errors.New("a node answered a checksum of nothing; is its version that of this tandemctl?")
