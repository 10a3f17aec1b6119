package grpcx

import (
	"context"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/reflection"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// The header in which a caller's token travels, and what precedes the token there.
const (
	AuthorizationHeader = "authorization"
	BearerPrefix        = "Bearer "
)

// Credentials identify a client on each of its calls. Package authz makes them.
type Credentials interface {
	// Token returns the bearer token. It is asked for each call, so it may change.
	Token() string
}

// Guard checks the callers of a server. Package authz has one.
type Guard interface {
	// Protect returns the service with its handlers behind the checks, or why the service must not be served.
	Protect(*grpc.ServiceDesc) (*grpc.ServiceDesc, error)
}

// Ender is a server's stream that another goroutine can end.
type Ender interface {
	// End cancels the stream's context with this cause. If the handler has not returned after the grace, the caller
	// gets the cause, and the handler's Recv and Send fail.
	End(cause error, grace time.Duration)
}

// bearer sends a token as per-RPC credentials. Metadata in the caller's context would end the sharing of streams.
type bearer struct {
	from Credentials
	last atomic.Pointer[header]
}

// header is a token in the form that gRPC needs. gRPC does not change it.
type header struct {
	token string
	pairs map[string]string
}

func (b *bearer) header() *header {
	h, token := b.last.Load(), b.from.Token()
	if h == nil || h.token != token {
		h = &header{token, map[string]string{AuthorizationHeader: BearerPrefix + token}}
		b.last.Store(h)
	}
	return h
}

// GetRequestMetadata implements credentials.PerRPCCredentials.
func (b *bearer) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	return b.header().pairs, nil
}

// RequireTransportSecurity implements credentials.PerRPCCredentials. Servers decide where plain text is allowed.
func (*bearer) RequireTransportSecurity() bool { return false }

// checkCredentials refuses a token that no header can carry. The error does not quote it.
func checkCredentials(c Credentials) error {
	if c != nil && strings.ContainsFunc(c.Token(), func(r rune) bool { return r <= ' ' || r > '~' }) {
		return errdefs.Invalid("credentials", "the account's name has a blank, a line end or a character beyond ASCII").
			WithRemedy("check the access key")
	}
	return nil
}

// guarded lets the reflection service register itself behind the guard.
type guarded struct{ *Server }

var _ reflection.GRPCServer = guarded{}

func (g guarded) GetServiceInfo() map[string]grpc.ServiceInfo { return g.grpc.GetServiceInfo() }
