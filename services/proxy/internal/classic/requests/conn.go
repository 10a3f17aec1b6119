package requests

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync/atomic"

	"go.opentelemetry.io/otel/trace"

	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/usage"
)

// Env is what the requests of all connections work with. Its exported fields never change.
type Env struct {
	Core      *core.Core
	Transport *transport.Server
	Brokers   *brokers.Set
	// Tracer makes the spans of sends and changes; nil: no spans are exported.
	Tracer trace.Tracer
	Log    *slog.Logger

	added atomic.Pointer[addedProperties]
}

// addedProperties are the properties that records get on their way to a client, encoded for a cluster's name.
type addedProperties struct {
	cluster string
	encoded []byte
}

// addedProperties encodes the properties again only when the cluster's name has changed.
func (e *Env) addedProperties() []byte {
	added := e.added.Load()
	if name := e.Core.ClusterName(); added == nil || added.cluster != name {
		added = &addedProperties{name, wire.AddedProperties(name)}
		e.added.Store(added)
	}
	return added.encoded
}

// Conn is a connection, with the facts about it that all subjects need. Its fields never change once it is served.
type Conn struct {
	*transport.Conn
	Env          *Env
	BrokerOfPort *brokers.Broker // the broker group of its port; nil: any
	OnVIPPort    bool            // says that the client has connected to a VIP port
	// Authenticator finds the account of each request.
	Authenticator *access.Authenticator
	// ClientAddr is the client's address for the audit log. Unlike RemoteAddr, the client cannot choose it.
	ClientAddr netip.AddrPort
	// Usage counts the connection's requests.
	Usage *usage.Conn
	// Owner leads the server from a request to the state that its subjects keep for the connection.
	Owner any
}

// NewConn takes over a connection. brokerOfPort may be nil. The caller sets the remaining fields.
func (e *Env) NewConn(nc net.Conn, brokerOfPort *brokers.Broker) *Conn {
	var account *transport.Account
	if brokerOfPort != nil && len(e.Brokers.All()) > 1 { // A single broker group competes with no other.
		account = &brokerOfPort.Memory
	}
	return &Conn{Conn: e.Transport.NewConn(nc, account), Env: e, BrokerOfPort: brokerOfPort}
}

// ErrConnClosed ends a request whose client has left.
var ErrConnClosed = errors.Join(wire.ErrNotLogged, net.ErrClosed)

// MayBeFor reports whether the connection's port serves a broker group.
func (c *Conn) MayBeFor(b *brokers.Broker) bool { return c.BrokerOfPort == nil || c.BrokerOfPort == b }

// NewRecordEncoder returns an encoder of a broker group's records for the connection's client.
func (c *Conn) NewRecordEncoder(b *brokers.Broker) wire.RecordEncoder {
	return wire.NewRecordEncoder(b.StoreHost(c.LocalAddr), c.Env.addedProperties())
}
