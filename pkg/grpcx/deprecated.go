package grpcx

import (
	"context"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/network"
)

// ReplyInPlace has no effect. The reply that the handler returns is encoded as a whole.
//
// Deprecated: Leave the call out.
func ReplyInPlace(context.Context, []byte, proto.Message) {}

// IsDirect reports whether a server of the running program has addr as its ServerOptions.Direct.
//
// Deprecated: Calls to such a server are ordinary gRPC calls, so a caller has nothing to decide.
func IsDirect(addr string) bool { return IsDirectIn(nil, addr) }

// IsDirectIn is IsDirect for the process that has the network n.
//
// Deprecated: See IsDirect.
func IsDirectIn(n *network.Network, addr string) bool { return n.Nodes().At(localKey(addr)) != nil }

// OnLateAnswer calls f if the client gives a call up at its deadline, without having got the end of the answer.
//
// Deprecated: Use WatchAnswer.
func OnLateAnswer(ctx context.Context, f func()) {
	WatchAnswer(ctx, func(late bool) {
		if late {
			f()
		}
	})
}
