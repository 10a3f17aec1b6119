package authz

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"strings"

	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rights"
)

// token is a function, so that printing a struct which holds one cannot show its value.
type token func() string

func (t token) Token() string { return t() }

// fixed returns a pointer, so that options with credentials stay comparable.
func fixed(value string) grpcx.Credentials { return new(token(func() string { return value })) }

// Account returns the credentials of an account, for the options of a client.
func Account(name, secret string) grpcx.Credentials { return fixed(rights.Token(name, secret)) }

// Root returns the credentials of an operator who holds the cluster key.
func Root(keys *rights.Keys) grpcx.Credentials { return fixed(keys.RootToken()) }

// Node returns the credentials of a process of the cluster. Guard.Credentials also follows a change of the keys.
func Node(keys *rights.Keys) grpcx.Credentials { return fixed(keys.NodeToken()) }

// Credentials returns what this process identifies itself with; nil without a key file.
func (g *Guard) Credentials() grpcx.Credentials {
	if g.Keys() == nil {
		return nil
	}
	return new(token(func() string { return g.Keys().NodeToken() }))
}

// Proof finds a caller in a snapshot, and verifies what it has shown. It is called again after each change.
type Proof func(*rights.Snapshot) (*rights.Identity, error)

// ByToken is the proof of a bearer token.
func ByToken(token string) Proof {
	return func(s *rights.Snapshot) (*rights.Identity, error) { return s.ByToken(token) }
}

// ByConnection is the proof of a caller without credentials: its verified certificate, if it has one. The state may be
// nil.
func ByConnection(state *tls.ConnectionState) Proof {
	var names []string
	if state != nil && len(state.VerifiedChains) > 0 && len(state.VerifiedChains[0]) > 0 {
		leaf := state.VerifiedChains[0][0]
		for _, uri := range leaf.URIs {
			names = append(names, uri.String())
		}
		names = append(append(names, leaf.DNSNames...), leaf.Subject.CommonName)
	}
	return func(s *rights.Snapshot) (*rights.Identity, error) { return s.WithoutToken(names...) }
}

// PeerOf returns the address of a gRPC call's client, and its TLS state or nil.
func PeerOf(ctx context.Context) (from netip.AddrPort, state *tls.ConnectionState) {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return from, nil
	}
	if info, ok := p.AuthInfo.(credentials.TLSInfo); ok {
		state = new(info.State)
	}
	return addressOf(p), state
}

func addressOf(p *peer.Peer) netip.AddrPort {
	if a, ok := grpcx.TCPPeer(p.Addr).(*net.TCPAddr); ok { // any caller can forge a PROXY header
		return a.AddrPort()
	}
	return netip.AddrPort{}
}

// callerOf returns who makes a call of Tandem's own gRPC.
func (g *Guard) callerOf(ctx context.Context, method string) *Caller {
	from := g.originOfCall(ctx)
	c := &Caller{g: g, method: method, from: from.Address, far: from.Far}
	values := metadata.ValueFromIncomingContext(ctx, grpcx.AuthorizationHeader)
	if len(values) == 0 {
		_, state := PeerOf(ctx)
		c.proof = ByConnection(state)
		return c
	}
	// HTTP's schemes have no case. Any other header fails as a wrong token does.
	n := len(grpcx.BearerPrefix)
	if header := values[0]; len(values) == 1 && len(header) > n && strings.EqualFold(header[:n], grpcx.BearerPrefix) {
		c.token = header[n:]
	}
	if name, _, found := strings.Cut(c.token, ":"); found { // else all of it may be a secret
		c.claimed = name
	}
	return c
}

// explainToken gives a remedy to the refusal of a bearer token that has the wrong form, as NAME:SECRET has. It looks at
// the form alone, so the answer does not reveal whether a secret is right.
func explainToken(token string, refusal error) error {
	_, sum, _ := strings.Cut(token, ":")
	wellFormed := len(sum) == 2*sha256.Size && strings.Trim(sum, "0123456789abcdef") == ""
	if token == "" || wellFormed || !errors.Is(refusal, rights.ErrBadCredentials) {
		return refusal
	}
	return rights.ErrBadCredentials.WithRemedy("send `authorization: Bearer NAME:TOKEN`, where TOKEN is not the secret " +
		"but is made from it; `tandemctl account header` prints the header")
}
