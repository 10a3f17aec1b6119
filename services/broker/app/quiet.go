package app

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
)

// quietTime is what the services of a node, and of nodes that start together, get to find each other.
const quietTime = 3 * time.Second

// waits are the warnings of a service that waits for another, each with the messages that say that the wait is over.
var waits = map[string][]string{
	"no link to the upstream":                 {"following", "accepts writes as master"},
	"the broker group has no writable master": {"master found"},
	"no config sync node leads: consumers of this broker group wait, or go on at a slave": {"a config sync node leads"},
}

// routine are the messages that every start has, and that tell an operator nothing.
var routine = []string{
	"consume queues opened", "follows the topic table", "changes are refused", "call failed", "leads", "follows",
	"master found", "a config sync node leads",
}

// notMaster is a warning of config sync. In one process it repeats what the storage has logged, with the remedy.
const notMaster = "the storage is not a master"

// quietStart keeps out of the log how the services find each other. It holds their warnings about that back for
// quietTime, and then writes those whose wait is not over. All other records pass at once.
type quietStart struct {
	mu   sync.Mutex
	over bool
	held []heldWarning
}

type heldWarning struct {
	from   quietHandler
	record slog.Record
}

// logger returns log behind q, unless debug records are asked for.
func (q *quietStart) logger(ctx context.Context, log *slog.Logger) *slog.Logger {
	if log.Enabled(ctx, slog.LevelDebug) {
		return log
	}
	return slog.New(quietHandler{next: log.Handler(), q: q})
}

// run ends the quiet time, also when the node stops within it.
func (q *quietStart) run(ctx context.Context) error {
	backoff.Sleep(ctx, quietTime)
	q.mu.Lock()
	for _, w := range q.held {
		if w.from.next.Enabled(ctx, w.record.Level) {
			_ = w.from.next.Handle(ctx, w.record) // as a Logger does
		}
	}
	q.over, q.held = true, nil
	q.mu.Unlock()
	<-ctx.Done()
	return nil
}

// takes reports whether a record is held back or left out.
func (q *quietStart) takes(from quietHandler, r slog.Record) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.over {
		return false
	}
	q.held = slices.DeleteFunc(q.held, func(w heldWarning) bool {
		outdated := w.record.Message == r.Message || slices.Contains(waits[w.record.Message], r.Message)
		return outdated && w.from.about == from.about
	})
	if waits[r.Message] != nil {
		q.held = append(q.held, heldWarning{from, r.Clone()})
		return true
	}
	return r.Message == notMaster || r.Level <= slog.LevelInfo && slices.Contains(routine, r.Message)
}

type quietHandler struct {
	next  slog.Handler
	q     *quietStart
	about string // the logger's attributes, which tell the broker groups of a proxy apart
}

// Enabled is true for Info at any level, as such a record may end a wait.
func (h quietHandler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= slog.LevelInfo
}

func (h quietHandler) Handle(ctx context.Context, r slog.Record) error {
	if h.q.takes(h, r) || !h.next.Enabled(ctx, r.Level) {
		return nil
	}
	return h.next.Handle(ctx, r)
}

func (h quietHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return quietHandler{h.next.WithAttrs(attrs), h.q, h.about + fmt.Sprint(attrs)}
}

func (h quietHandler) WithGroup(name string) slog.Handler {
	return quietHandler{h.next.WithGroup(name), h.q, h.about}
}
