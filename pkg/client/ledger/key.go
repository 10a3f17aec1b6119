package ledger

import (
	"context"
	"errors"
	"fmt"
	"time"

	"google.golang.org/grpc/status"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/internal/group"
	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/tracing"
)

// Key is the idempotence key of one append or one batch. It is a short ASCII text. A program saves it before the first
// attempt, and can then repeat the append with any client of the ledger, also after its own restart.
type Key string

// keyFormat has the client id, the commit index before the first attempt, and the group's id.
const keyFormat = "%x.%d.%x"

// NewKey returns a key that no append has had. Make it shortly before its first use: it serves until the ledger has
// taken more entries than it remembers keys for (Bounds.Window).
func (c *Client) NewKey(ctx context.Context) (Key, error) {
	b, err := c.Bounds(ctx, Linearizable)
	if err != nil {
		return "", err
	}
	return Key(fmt.Sprintf(keyFormat, newID(), b.GetCommittedIndex(), b.GetGroupId())), nil
}

// AppendWithKey is Append with a key from NewKey. However often it is called with one key, the entry is stored once,
// and each result has its index. The body must be the same each time; the ledger does not compare it.
//
// An error says nothing about earlier calls. After ErrWindowPassed, which is an ErrAppendUnknown too, the key is too
// old and only the log can tell. After ErrGenerationChanged the entry is not in this log, and needs a new key.
func (a *Appender) AppendWithKey(ctx context.Context, key Key, body []byte) (*Result, error) {
	t, err := a.tryWith(key)
	if err != nil {
		return nil, err
	}
	ctx, span := a.c.tracer.Start(ctx, "append", single...)
	result, err := t.alone(ctx, body)
	endSpan(span, err)
	return result, err
}

// AppendBatchWithKey is AppendBatch with a key, as in AppendWithKey. A repetition has the same bodies in the same
// order, and stores those that are missing.
func (a *Appender) AppendBatchWithKey(ctx context.Context, key Key, bodies [][]byte) (*BatchResult, error) {
	t, err := a.tryWith(key)
	if err != nil {
		return nil, err
	}
	return t.batch(ctx, bodies)
}

// tryWith returns an append that has the caller's key.
func (a *Appender) tryWith(key Key) (*try, error) {
	k := &ledgerv1.IdempotenceKey{Sequence: 1}
	t := &try{a: a, began: time.Now(), key: k, given: true}
	_, err := fmt.Sscanf(string(key), keyFormat, &k.ClientId, &k.AfterIndex, &t.groupID)
	if err != nil || len(k.GetClientId()) != idSize || k.GetAfterIndex() < -1 ||
		string(key) != fmt.Sprintf(keyFormat, k.GetClientId(), k.GetAfterIndex(), t.groupID) {
		return nil, errdefs.Invalid("key", "is not one that NewKey has returned")
	}
	return t, nil
}

var errKeyOfOtherLog = ErrGenerationChanged.
	WithMsg("the key is of another ledger, or from before a recovery that has lost entries; its entry is not in this log").
	WithRemedy("check the addresses; if they are right, append the entry with a new key")

// runGiven is run with the caller's key, which an earlier call may have used.
func (t *try) runGiven(ctx context.Context) error {
	if id := t.a.c.nodes.ID(); id != 0 && t.groupID != 0 && id != t.groupID {
		return errKeyOfOtherLog
	}
	switch err := t.run(ctx); {
	case errors.Is(err, ErrAppendUnknown):
		return err
	case errors.Is(err, ErrWindowPassed):
		return ErrAppendUnknown.Wrap(err)
	case group.IsOldIndex(err):
		return errKeyOfOtherLog.Wrap(err)
	default:
		return err
	}
}

// staleAfter returns the age at which the last known commit index is asked for anew, so that the group remembers the
// keys behind it. That is the time in which busy writers fill the group's window, within limits.
func (c *Client) staleAfter() time.Duration {
	const perEntry, least, most = 10 * time.Microsecond, 10 * time.Millisecond, time.Second
	window := min(c.bounds.Load().GetWindow(), int64(most/perEntry))
	if window <= 0 {
		return most
	}
	return max(time.Duration(window)*perEntry, least)
}

// stale reports whether the last known commit index is too old for a new key. Once an append has been sent without an
// answer, the index in its key cannot be changed any more.
func (c *Client) stale() bool {
	return time.Since(c.dialed)-time.Duration(c.reported.Load()) > c.staleAfter()
}

// renew asks a node for the commit index. Callers that come at the same time share the question.
func (c *Client) renew(ctx context.Context, n *group.Node) error {
	answer := c.renewals.DoChan(n.Addr, func() (any, error) {
		return c.ask(tracing.Untraced(context.WithoutCancel(ctx)), n)
	})
	select {
	case r := <-answer:
		return r.Err
	case <-ctx.Done():
		return nodes.Explain(grpcx.FromStatus(status.FromContextError(ctx.Err()).Err()), n.Addr)
	}
}
