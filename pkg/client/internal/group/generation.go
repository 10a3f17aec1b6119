package group

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"sync/atomic"

	"google.golang.org/grpc"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// ErrOldGeneration replaces the answer of a member that was left out of a recovery.
var ErrOldGeneration = errdefs.New(errdefs.Unavailable, "OLD_GENERATION",
	"the node is of a generation before the group's last recovery").
	WithRemedy("stop that node, and see `ledger recover -h` before it starts empty; " +
		"if the whole group was begun anew, restart this program")

// Generations knows the newest generation of a group that any node has shown.
type Generations struct {
	// Forget is called when indexes that the client knows may be of an older generation.
	Forget func()

	mu     sync.Mutex // one change at a time
	newest atomic.Pointer[ledgerv1.Generation]
}

// Compare orders two generations; nil is the first.
func Compare(a, b *ledgerv1.Generation) int {
	return cmp.Or(cmp.Compare(a.GetNumber(), b.GetNumber()), cmp.Compare(a.GetId(), b.GetId()))
}

// Name returns a generation as nodes write it.
func Name(g *ledgerv1.Generation) string { return fmt.Sprintf("%d.%x", g.GetNumber(), g.GetId()) }

// Recovered reports whether a node has shown another generation than the first.
func (g *Generations) Recovered() bool { return g.newest.Load() != nil }

// check notes the generation of an answer; ErrOldGeneration if a newer one is known.
func (g *Generations) check(got *ledgerv1.Generation) error {
	if Compare(got, g.newest.Load()) == 0 {
		return nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	switch newest := g.newest.Load(); Compare(got, newest) {
	case -1:
		return ErrOldGeneration.With("got", Name(got)).With("want", Name(newest))
	case 1:
		g.Forget()
		g.newest.Store(&ledgerv1.Generation{Number: got.GetNumber(), Id: got.GetId()})
	}
	return nil
}

// NoteGenerations asks all known addresses for their generation, and notes those of the group with this id.
func (s Set) NoteGenerations(ctx context.Context, id uint64) {
	if own := s.ID(); own != 0 && own != id {
		return
	}
	var all sync.WaitGroup
	for _, addr := range s.Known() {
		all.Go(func() {
			if r := s.AskMember(ctx, addr); r.Err == nil && r.Status.GetGroupId() == id {
				_ = s.Generations.check(r.Status.GetGeneration()) // An old generation is refused when its node is used.
			}
		})
	}
	all.Wait()
}

// judge is check for the outcome of a call. Of errors it looks at those that say something about the log.
func (g *Generations) judge(reply any, err error) error {
	if err == nil {
		if r, ok := reply.(interface{ GetGeneration() *ledgerv1.Generation }); ok {
			return g.check(r.GetGeneration())
		}
		return nil
	}
	e := errdefs.As(grpcx.FromStatus(err))
	if e == nil || e.Class != errdefs.OutOfRange && e.Field != afterIndex && e.Reason != "IDEMPOTENCE_WINDOW_PASSED" {
		return err
	}
	got := &ledgerv1.Generation{}
	_, _ = fmt.Sscanf(e.Meta["generation"], "%d.%x", &got.Number, &got.Id) // none: the first
	if old := g.check(got); old != nil {
		return old
	}
	if IsOldIndex(e) { // an answer of the old generation was learned after the first of the new one
		g.Forget()
	}
	return err
}

const afterIndex = "after_index"

// IsOldIndex reports whether a recovered group refused an append because its key names an index that only an older
// generation had reached.
func IsOldIndex(err error) bool {
	e := errdefs.As(err)
	return e != nil && e.Class == errdefs.InvalidArgument && e.Field == afterIndex && e.Meta["generation"] != ""
}

// checkedConn passes on only answers of the client's group and its newest generation, and learns of new members from
// them.
type checkedConn struct {
	conn grpc.ClientConnInterface
	addr string
	set  *Set
}

func (c checkedConn) judge(ctx context.Context, reply any, err error) error {
	if r, ok := reply.(interface{ GetGroupId() uint64 }); ok && err == nil && r.GetGroupId() != 0 {
		if err := c.set.admit(ctx, c.addr, r.GetGroupId()); err != nil {
			return err
		}
	}
	if err = c.set.Generations.judge(reply, err); err == nil {
		c.set.members.note(ctx, c.conn, reply)
	}
	return err
}

func (c checkedConn) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	if err := c.set.checkName(ctx, c.addr); err != nil {
		return err
	}
	return c.judge(ctx, reply, c.conn.Invoke(ctx, method, args, reply, opts...))
}

func (c checkedConn) NewStream(
	ctx context.Context, desc *grpc.StreamDesc, method string, opts ...grpc.CallOption,
) (grpc.ClientStream, error) {
	if err := c.set.checkName(ctx, c.addr); err != nil {
		return nil, err
	}
	stream, err := c.conn.NewStream(ctx, desc, method, opts...)
	if err != nil {
		return nil, err
	}
	return checkedStream{stream, c}, nil
}

type checkedStream struct {
	grpc.ClientStream
	conn checkedConn
}

func (s checkedStream) RecvMsg(reply any) error {
	err := s.ClientStream.RecvMsg(reply)
	return s.conn.judge(s.Context(), reply, err)
}
