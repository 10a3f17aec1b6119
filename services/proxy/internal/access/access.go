package access

import (
	"cmp"
	"context"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/tls"
	"encoding/hex"
	"net"
	"net/netip"
	"slices"
	"strings"

	"google.golang.org/grpc/peer"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// Gate authenticates the clients of a proxy, and checks their rights.
type Gate struct {
	*authz.Guard
	// TrustedBalancers are trusted to name a client's address by the PROXY protocol.
	TrustedBalancers []netip.Prefix
	// NodeClusterNames returns the cluster names that the nodes have reported. It is set before the first call arrives.
	NodeClusterNames func() []string
}

// EnforcesACLs reports whether denied requests fail.
func (g *Gate) EnforcesACLs() bool { return g.Mode() == authz.Enforce }

// Authenticator authenticates the requests of one client connection. It is nil if they need no check. Its methods may
// be called concurrently.
type Authenticator struct {
	gate            *Gate
	origin          authz.Origin
	proofIfUnsigned authz.Proof
	verifier        signatureVerifier
}

// NewAuthenticator returns the authenticator for a new connection. The state is nil without TLS.
func (g *Gate) NewAuthenticator(remote net.Addr, state *tls.ConnectionState) *Authenticator {
	origin := g.OriginOf(g.ClientAddr(remote), state)
	if g.Ignores(origin) {
		return nil
	}
	return &Authenticator{gate: g, origin: origin, proofIfUnsigned: authz.ByConnection(state)}
}

// ClientAddr returns the address of a connection's client. A PROXY header counts only if a trusted balancer sent it.
func (g *Gate) ClientAddr(remote net.Addr) netip.AddrPort {
	from := addressOf(grpcx.TCPPeer(remote))
	if slices.ContainsFunc(g.TrustedBalancers, func(p netip.Prefix) bool { return p.Contains(from.Addr()) }) {
		from = addressOf(remote)
	}
	return from
}

// AccountOrHost identifies a caller of Tandem's own gRPC by its account, or else by its IP address.
func (g *Gate) AccountOrHost(ctx context.Context) string {
	name := authz.From(ctx).Name()
	if p, ok := peer.FromContext(ctx); ok && (name == "" || name == rights.Anonymous || !g.On()) {
		return "/" + g.ClientAddr(p.Addr).Addr().String() // No account has a slash.
	}
	return name
}

// AwaitAccountsVersion waits until this proxy decides by a version of the accounts or a later one, or until ctx ends.
func (g *Gate) AwaitAccountsVersion(ctx context.Context, v rights.Version) {
	for {
		changed := g.Changed()
		if d := g.Document(); d != nil && d.Version.Compare(v) >= 0 {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// addressOf returns the IP address and port of a. Without one it returns 0.0.0.0, which no rule for loopback matches.
func addressOf(a net.Addr) netip.AddrPort {
	p, err := netip.ParseAddrPort(a.String())
	if err != nil {
		return netip.AddrPortFrom(netip.IPv4Unspecified(), 0)
	}
	return netip.AddrPortFrom(p.Addr().Unmap().WithZone(""), p.Port())
}

// GRPCCaller returns who makes a gRPC call. Besides RocketMQ's signature it takes the tokens of Tandem's own clients.
func (p *Authenticator) GRPCCaller(method, authorization, dateTime string) Caller {
	if p == nil {
		return Caller{}
	}
	if token, ok := strings.CutPrefix(authorization, grpcx.BearerPrefix); ok {
		name, _, found := strings.Cut(token, ":")
		if !found { // The whole token may be a secret.
			name = ""
		}
		who := p.newCaller(method, name, authz.ByToken(token))
		who.credential.token = token
		return who
	}
	signed, err := parseGRPCSignature(authorization, dateTime)
	return p.callerBySignature(method, &signed, err)
}

// ClassicCaller returns who sends a classic request. Each is verified, as a signature covers only its own body.
func (p *Authenticator) ClassicCaller(method string, header *frame.Command, body []byte) Caller {
	if p == nil {
		return Caller{}
	}
	signed, err := parseClassicSignature(header, body)
	return p.callerBySignature(method, &signed, err)
}

// callerBySignature returns who has signed a request, and keeps nothing of that request. After a change of the
// accounts, the caller stays authenticated as long as its account has the same secret.
func (p *Authenticator) callerBySignature(method string, signed *signedRequest, malformed error) Caller {
	name := signed.AccessKey
	switch {
	case malformed != nil:
		return p.newCaller(method, name, func(*rights.Snapshot) (*rights.Identity, error) { return nil, malformed })
	case name == "":
		return p.newCaller(method, "", p.proofIfUnsigned)
	}
	var secrets [][]byte
	if id, err := p.gate.Snapshot().ByName(name); err == nil {
		secrets = id.Secrets()
	}
	secret := p.verifier.Verify(signed, secrets)
	who := p.newCaller(method, name, func(s *rights.Snapshot) (*rights.Identity, error) {
		id, err := s.ByName(name)
		if err != nil {
			return nil, err
		}
		for _, known := range id.Secrets() {
			if secret != nil && subtle.ConstantTimeCompare(known, secret) == 1 {
				return id, nil
			}
		}
		return nil, rights.ErrBadCredentials
	})
	who.credential.secret = secret
	return who
}

func (p *Authenticator) newCaller(method, claimed string, proof authz.Proof) Caller {
	return Caller{Caller: p.gate.NewCaller(method, p.origin, claimed, proof), gate: p.gate, accessKey: claimed}
}

// Caller is who makes a request. The zero value is for a request that needs no check, and may do everything.
type Caller struct {
	*authz.Caller
	gate       *Gate
	accessKey  string
	credential Credential
}

type callerContextKey struct{}

// NewContext returns a context from which CallerFrom returns c.
func NewContext(ctx context.Context, c Caller) context.Context {
	if c.Caller == nil {
		return ctx
	}
	return context.WithValue(ctx, callerContextKey{}, c)
}

// CallerFrom returns the caller of a request.
func CallerFrom(ctx context.Context) Caller {
	c, _ := ctx.Value(callerContextKey{}).(Caller)
	return c
}

// maxClientIDLength is the longest id of a client, in bytes.
const maxClientIDLength = 255

// AccountScopedID returns a name for a client id that no other account can have. Clients choose their ids, and others
// see them. In mode audit it does not change when the account is created.
func (c Caller) AccountScopedID(clientID string) string {
	if c.Caller == nil {
		return clientID
	}
	name := c.Name()
	if name == "" && !c.gate.Snapshot().IsSecret(c.accessKey) { // mode audit serves a client that swaps key and secret
		name = c.accessKey
	}
	id := cmp.Or(name, rights.Anonymous) + "/" + clientID // no account has a slash
	if len(id) > maxClientIDLength {
		sum := sha256.Sum256([]byte(id))
		return "/" + hex.EncodeToString(sum[:])
	}
	return id
}

// IsRevoked reports whether the caller's requests are refused now, whatever they are.
func (c Caller) IsRevoked() bool {
	return c.Caller != nil && c.Identity() == nil && !c.May(authz.See, rights.Resource{})
}

// AutoCreateTopic checks that the caller may create a topic automatically, calls create, and audits the result.
func (c Caller) AutoCreateTopic(topic string, create func() error) error {
	on := rights.Topic(topic)
	err := c.Check(rights.Create, on)
	if err == nil {
		err = create()
		c.AuditCall(on.String(), err)
	}
	return err
}

// InvalidNameOrDenial returns the error about an invalid name, if any, in place of a denial: no grant would help.
func InvalidNameOrDenial(denial, invalid error) error {
	if invalid != nil && errdefs.ClassOf(denial) == errdefs.PermissionDenied {
		return invalid
	}
	return denial
}
