package grpcx

import "github.com/tandemlog/tandem/pkg/network"

// IsDirect reports whether a server of the running program has addr as its ServerOptions.Direct.
//
// Deprecated: Calls to such a server are ordinary gRPC calls, so a caller has nothing to decide.
func IsDirect(addr string) bool { return IsDirectIn(nil, addr) }

// IsDirectIn is IsDirect for the process that has the network n.
//
// Deprecated: See IsDirect.
func IsDirectIn(n *network.Network, addr string) bool { return n.Nodes().At(localKey(addr)) != nil }
