package authz

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"

	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/rights"
)

// The modes Protected and Audit have two built-in rules, which need no accounts. A reserved method is never served to
// a caller that lacks its right. Any other call is served without credentials, but only from a near address.

const makeKey = "make one with `tandemctl rights keygen /etc/tandem/cluster.key`, copy it to every machine of the " +
	"cluster, and set rights.keyFile"

// Refusals of the mode Protected.
var (
	// ErrAddress refuses a caller without credentials whose address is not near.
	ErrAddress = errdefs.New(errdefs.Unauthenticated, "ADDRESS_NOT_ALLOWED",
		"without credentials, only private addresses and the server's subnets are served").
		WithRemedy("add the caller's network to the server's rights.openTo, or turn on ACLs")
	errKeyNeeded = rights.ErrNoCredentials.WithMsg("this call needs the cluster key").
			WithRemedy("run tandemctl on a node as root, or give it --key-file; a server needs rights.keyFile")
	errOwnMachineOnly = rights.ErrNoCredentials.
				WithMsg("the server has no cluster key, so it accepts this call only from its own machine").
				WithRemedy("make the call there, or give the server a key: " + makeKey)
)

// Origin is where a connection comes from.
type Origin struct {
	// Address is the client's address, as rules see it.
	Address netip.AddrPort
	// Far says that the built-in rules serve the client only with credentials.
	Far bool
}

// OriginOf returns the origin of a connection. The state is nil without TLS. A verified certificate is a credential.
func (g *Guard) OriginOf(client netip.AddrPort, state *tls.ConnectionState) Origin {
	certified := state != nil && len(state.VerifiedChains) > 0
	return Origin{Address: client, Far: g.Mode() != Enforce && !certified && !g.neighbours.IsNear(client.Addr())}
}

// Ignores reports whether the requests of applications from that origin need no Caller.
func (g *Guard) Ignores(o Origin) bool { return !g.On() && !o.Far }

// originOfCall returns the origin of a call of Tandem's own gRPC.
func (g *Guard) originOfCall(ctx context.Context) Origin {
	var client netip.AddrPort
	if p, ok := peer.FromContext(ctx); ok && g.o.Source != nil {
		client = g.o.Source(p.Addr)
	} else if ok {
		client = addressOf(p)
	}
	o := g.OriginOf(client, nil)
	if o.Far { // Only now is the TLS state worth its copy.
		_, state := PeerOf(ctx)
		o = g.OriginOf(client, state)
	}
	return o
}

// isReserved reports whether a method is for nodes and administrators.
func (m *method) isReserved() bool {
	opened := m.g.o.OpenAdminAPI && ofAdminAPI(m.name)
	return m.g.Mode() != Off && (m.Node || m.Reserved || m.audited) && !opened
}

// needsCaller reports whether a call must be checked.
func (m *method) needsCaller(ctx context.Context) bool {
	return m.reserved || m.g.On() || m.g.Mode() == Protected && (m.g.isShownAKey(ctx) || m.g.originOfCall(ctx).Far)
}

// isShownAKey reports whether a call claims to have the cluster key. Even an open method checks that: a process with a
// wrong key must not seem to work, and a stream ends with the key that has opened it.
func (g *Guard) isShownAKey(ctx context.Context) bool {
	header := metadata.ValueFromIncomingContext(ctx, grpcx.AuthorizationHeader)
	return g.Keys() != nil && len(header) == 1 && (strings.HasPrefix(header[0], grpcx.BearerPrefix+rights.NodeName) ||
		strings.HasPrefix(header[0], grpcx.BearerPrefix+rights.RootName))
}

// CheckNode passes only a process of the cluster, in every mode but Off. It is for a request that asks for more than
// its method is open to. The method is for the audit log.
func (g *Guard) CheckNode(ctx context.Context, method string) error {
	if g.Mode() == Off {
		return nil
	}
	c := g.callerOf(ctx, method)
	c.strict, c.level = true, nodeOnly
	return c.begin().require(nodeOnly)
}

// withoutAccounts decides about a caller that has not shown the cluster key, where there are no accounts.
func (c *Caller) withoutAccounts(s *state, why error) (*rights.Identity, error) {
	switch {
	case s.keys == nil && c.g.Mode() == Protected && c.g.neighbours.IsOwn(c.from.Addr()):
		return rights.Local, nil
	case s.keys != nil && errors.Is(why, rights.ErrWrongKey):
		return nil, why
	case c.far && !c.strict:
		return nil, ErrAddress.With("address", c.Address())
	case s.keys == nil:
		return nil, errOwnMachineOnly
	}
	return nil, errKeyNeeded
}

// ForMetrics returns who may read /metrics, which has no login, and whether it hides names by default.
func (s *Section) ForMetrics() (readers *network.Neighbours, hideNames bool) {
	return s.Neighbours(network.InterfaceAddresses), s.Mode == Enforce
}

// Neighbours returns the addresses that are served without credentials; nil where all are. The section is validated.
func (s *Section) Neighbours(interfaces func() []netip.Prefix) *network.Neighbours {
	if s.Mode == Off {
		return nil
	}
	further, _ := rights.ParseSources(s.OpenTo...) // Validate has parsed them.
	return &network.Neighbours{Interfaces: interfaces, Further: further}
}

// CheckPeers refuses a process that lacks the key although one of its peers, which would not accept its calls, is on
// another machine. The process's address and the peers' addresses are host:port, or empty.
func (s *Section) CheckPeers(own string, peers ...string) error {
	ownHost, _, _ := net.SplitHostPort(own)
	hostName, _ := os.Hostname() // Without it, a peer of that name needs the key.
	machine := network.Neighbours{Interfaces: network.InterfaceAddresses}
	for _, addr := range peers {
		host, _, _ := net.SplitHostPort(addr)
		ip, err := netip.ParseAddr(host)
		if host == "" || isLoopback(addr) || strings.EqualFold(host, ownHost) || strings.EqualFold(host, hostName) ||
			err == nil && (ip.IsUnspecified() || machine.IsOwn(ip)) {
			continue
		}
		return s.needKey("calls to " + addr + " on another machine")
	}
	return nil
}

// CheckCallers is CheckPeers for a process that has no list of its peers, and that only they call, at that address.
func (s *Section) CheckCallers(listen string) error {
	if isLoopback(listen) {
		return nil
	}
	return s.needKey("calls from other machines")
}

func (s *Section) needKey(calls string) error {
	if s.Mode != Protected || s.KeyFile != "" {
		return nil
	}
	return errdefs.Invalid("rights.keyFile", "is empty, but %s need the cluster key", calls).
		WithRemedy("%s; if the cluster is already running without a key, follow UPGRADE.md", makeKey)
}
