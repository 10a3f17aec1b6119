package node

import (
	"context"
	"errors"
	"sync/atomic"

	"google.golang.org/grpc/status"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Errors of Storage.Append.
var (
	// ErrNotStored says that the storage has not taken a put. The same put over gRPC says why, or finds the master.
	ErrNotStored = errors.New("the storage of this process has not taken the put")
	// ErrReplaced ends the wait for a disk that hangs with a put.
	ErrReplaced = errdefs.New(errdefs.Unavailable, grpcx.ReasonUnreachable,
		grpcx.UnreachableText+"the node's disk does not answer, and another node is master")
)

// InProcessAppender hands puts to the storage of this process while that is the master, and else to another Appender.
type InProcessAppender struct {
	// Else takes what the storage of this process does not.
	Else   Appender
	master atomic.Pointer[foundMaster]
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
	if master == nil {
		return a.Else.Append(ctx, p)
	}
	local := storageAt(master.addr)
	if local == nil {
		return a.Else.Append(ctx, p)
	}
	results, err := local.Append(ctx, p, master.replaced)
	switch {
	case err == nil:
		return results, nil
	case errors.Is(err, ErrNotStored):
		p.Turn.Repeat()
		return a.Else.Append(ctx, p)
	case ctx.Err() != nil:
		err = grpcx.FromStatus(status.FromContextError(ctx.Err()).Err())
	case p.Retries == EvenIfUnknown:
		p.Turn.Repeat()
		if again, failure := a.Else.Append(ctx, p); failure == nil && client.Stored(again[0].GetStatus()) {
			return again, nil
		}
	}
	return nil, client.ErrOutcomeUnknown.Wrap(err)
}
