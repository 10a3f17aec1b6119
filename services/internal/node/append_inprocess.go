package node

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync/atomic"

	"go.opentelemetry.io/otel/trace"
	"google.golang.org/grpc/status"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// Errors of Storage.Append.
var (
	// ErrNotStored says that the storage has not taken a put. The same put over gRPC says why, or finds the master.
	ErrNotStored = errors.New("the storage of this process has not taken the put")
	// ErrReplaced says that another master was found while the storage had a put.
	ErrReplaced = errdefs.New(errdefs.Unavailable, grpcx.ReasonUnreachable,
		grpcx.UnreachableText+"the node has not confirmed the put, and another node is master")
)

// InProcessAppender hands puts to the storage of this process while that is the master, and else to another Appender.
type InProcessAppender struct {
	// Else takes what the storage of this process does not.
	Else Appender
	// Refusal returns why a node must not be used, as it belongs to another broker group, or nil.
	Refusal func(addr string) error
	// Network is that of this process.
	Network *network.Network
	master  atomic.Pointer[foundMaster]
}

type foundMaster struct {
	addr     string
	replaced chan struct{} // closed when another master is found
}

// SetMaster notes the address at which the master was found. One goroutine calls it.
func (a *InProcessAppender) SetMaster(addr string) {
	old := a.master.Load()
	if old != nil && old.addr == addr {
		return
	}
	a.master.Store(&foundMaster{addr, make(chan struct{})})
	if old != nil {
		close(old.replaced)
	}
}

// Append implements Appender.
func (a *InProcessAppender) Append(ctx context.Context, p Put) ([]*client.Result, error) {
	master := a.master.Load()
	local := a.storageOf(master)
	// The search for an earlier try would hold up the other puts of this process, and so would a large batch.
	// Only calls make the spans of a put whose trace is recorded.
	if local == nil || p.repeated || p.large() || trace.SpanFromContext(ctx).IsRecording() ||
		p.Retries == EvenIfUnknown && slices.ContainsFunc(p.Messages, lacksID) {
		return a.Else.Append(ctx, p)
	}
	if p.Retries == EvenIfUnknown {
		p.Begin()
	}
	p.Turn.To(master.addr)
	results, err := local.Append(ctx, p, master.replaced)
	if err == nil && (p.Retries != EvenIfUnknown || results[0].GetStatus() == client.StatusOK || a.master.Load() == master) {
		return results, nil
	}
	p.Turn.Repeat()
	switch {
	case errors.Is(err, ErrNotStored):
		return a.Else.Append(ctx, p)
	case ctx.Err() != nil:
		err = grpcx.FromStatus(status.FromContextError(ctx.Err()).Err())
	case p.Retries == EvenIfUnknown: // also what a replaced master has stored and not confirmed
		p.repeated = true
		again, failure := a.Else.Append(ctx, p)
		if failure == nil && client.Stored(again[0].GetStatus()) {
			return again, nil
		}
	}
	return nil, client.ErrOutcomeUnknown.Wrap(cmp.Or(err, error(ErrReplaced)))
}

// storageOf returns the master if it is in this process and may be used, else nil.
func (a *InProcessAppender) storageOf(master *foundMaster) Storage {
	if master == nil || a.Refusal(master.addr) != nil {
		return nil
	}
	return storageAt(a.Network, master.addr)
}

// lacksID reports whether each storage would give the message an id of its own. pkg/client gives all copies the same.
func lacksID(m Message) bool {
	_, has := record.FindProperty(m.Properties, record.PropertyUniqueKey)
	return !has
}
