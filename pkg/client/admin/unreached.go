package admin

import (
	"fmt"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

// callFailure says why a node has not answered.
type callFailure int

const (
	notFailed      callFailure = iota
	nodeSilent                 // Nothing shows whether the node runs.
	portClosed                 // The node does not run.
	nameUnresolved             // This machine cannot resolve the node's name.
	callerRejected             // The node runs, and does not accept this caller.
)

// lookupText begins the error of a name that was not resolved.
const lookupText = "dial tcp: lookup "

// callFailureOf classifies the error of a call. gRPC passes the errors of the network on only as text, so this is the
// one place that searches a message.
func callFailureOf(err error) callFailure {
	if err == nil {
		return notFailed
	}
	e := errdefs.As(err)
	if e == nil || e.Class != errdefs.Unavailable {
		return callerRejected
	}
	switch text := strings.ReplaceAll(e.Msg, e.Meta["address"], ""); {
	case strings.HasSuffix(text, "connection refused"):
		return portClosed
	case strings.Contains(text, lookupText):
		return nameUnresolved
	case strings.Contains(text, "tls"), strings.Contains(text, "certificate"):
		return callerRejected
	}
	return nodeSilent
}

// Unreached returns in a few words why a node has not answered, and the error's own remedy, if that says more than
// to start the node.
func Unreached(err error) (why, remedy string) {
	e := errdefs.As(err)
	if e == nil {
		return fmt.Sprint(err), ""
	}
	if callFailureOf(err) != portClosed { // else the caller knows better: the node does not run
		remedy = e.Remedy
	}
	why = strings.TrimPrefix(e.Msg, grpcx.UnreachableText)
	why = strings.TrimPrefix(why, "dial tcp "+e.Meta["address"]+": connect: ")
	return strings.Replace(why, " from "+e.Meta["address"], "", 1), remedy
}
