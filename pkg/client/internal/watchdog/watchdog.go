package watchdog

import (
	"context"
	"errors"
	"io"
	"time"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/pkg/client/internal/nodes"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// Receive calls f with each message of the stream that open makes, and returns f's error as it is. An error of the
// stream names the node at addr. The stream's regular end is none. The time that f takes does not count as silence.
func Receive[Req, Resp any](ctx context.Context, limit time.Duration, stalled *errdefs.Error, addr string,
	open func(context.Context, Req, ...grpc.CallOption) (grpc.ServerStreamingClient[Resp], error),
	req Req, f func(*Resp) error,
) error {
	ctx, d := grpcx.NewWatchdog(ctx, limit, stalled)
	defer d.End()
	stream, err := open(ctx, req)
	for err == nil {
		d.Start()
		var resp *Resp
		if resp, err = stream.Recv(); err != nil {
			break
		}
		d.Rest()
		if err := f(resp); err != nil {
			return err
		}
	}
	if errors.Is(err, io.EOF) {
		return nil
	}
	return nodes.Explain(d.Cause(err), addr)
}
