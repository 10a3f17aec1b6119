package nodes

import (
	"context"
	"errors"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// TryRead makes a unary call that another node could answer as well, and gives it up if its answer has not begun
// within limit. An answer that is crossing a thin link has until ctx ends, as a second try would be no faster.
func TryRead(ctx context.Context, limit time.Duration, call func(context.Context, grpc.CallOption) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(limit, func() { cancel(context.DeadlineExceeded) })
	defer silence.Stop()
	err := call(ctx, grpcx.OnHeader{Arrived: func() { silence.Stop() }})
	if errdefs.ClassOf(err) == errdefs.Canceled && errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return grpcx.FromStatus(status.FromContextError(context.DeadlineExceeded).Err())
	}
	return err
}
