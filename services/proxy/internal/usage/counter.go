package usage

import (
	"net/netip"
	"strings"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/services/proxy/internal/access"
)

// Kind is something that is counted.
type Kind int

const (
	sentMessages Kind = iota
	sentBytes
	receivedMessages
	receivedBytes
	// OverQuota is a send that the account's quota has refused.
	OverQuota
	// Denied is a request that lacks valid credentials or a right.
	Denied
	// FailedSend is a send that has failed for another cause.
	FailedSend
	kinds
)

// amounts has a number for each kind.
type amounts [kinds]int64

func (a *amounts) add(more amounts) {
	for k := range a {
		a[k] += more[k]
	}
}

// The protocols of connections.
const (
	GRPC    = "grpc"
	Classic = "classic"
)

// Conn is a client's connection. Its methods may be called concurrently. A nil Conn counts nothing.
type Conn struct {
	meter    *Meter
	protocol string
	address  netip.AddrPort

	last     atomic.Pointer[Counter] // It has counted the last request.
	clientID atomic.Pointer[string]
	closed   atomic.Bool
}

// NewConn returns the state of a new connection.
func (m *Meter) NewConn(protocol string, client netip.AddrPort) *Conn {
	return &Conn{meter: m, protocol: protocol, address: client}
}

// Close takes the connection's clients off the list.
func (c *Conn) Close() {
	if c != nil {
		c.closed.Store(true)
	}
}

// SetClientID names the client of a connection whose requests have no id.
func (c *Conn) SetClientID(id string) {
	if c != nil {
		c.clientID.Store(&id)
	}
}

// Library returns the language and the version of a client's library.
type Library func() (language, version string)

// CounterFor notes a request, and returns the counter of its client. It calls library only for a new client.
func (c *Conn) CounterFor(clientID string, who access.Caller, library Library) *Counter {
	if c == nil {
		return nil
	}
	key, counter := counterKey{c, clientID, who.NamedAccount()}, c.last.Load()
	if counter == nil || counter.counterKey != key {
		counter = c.meter.counterOf(key, library)
		c.last.Store(counter)
	}
	if !who.Shows(counter.credential.Load()) {
		counter.credential.Store(who.Credential())
	}
	if !counter.active.Load() {
		counter.active.Store(true)
	}
	return counter
}

// LastCounter returns the counter for a request that is refused unread. It is nil before the first request.
func (c *Conn) LastCounter() *Counter {
	if c == nil {
		return nil
	}
	return c.last.Load()
}

type counterKey struct {
	conn              *Conn
	clientID, account string
}

// Counter counts the requests of one client and account on one connection. Its methods may be called concurrently. A
// nil Counter counts nothing.
type Counter struct {
	counterKey
	language, version string
	began             time.Time

	counts     [kinds]atomic.Int64
	credential atomic.Pointer[access.Credential] // The last request has shown it.
	active     atomic.Bool                       // A request has come since the last sample.

	// The meter's lock guards the following.
	sampled, recent amounts // the counts at the last sample, and their growth since the one before
	activeAt        time.Time
}

// maxLibraryText bounds the language and the version that a client names, in bytes.
const maxLibraryText = 32

func newCounter(key counterKey, library Library) *Counter {
	clip := func(text string) string { return strings.Clone(text[:min(len(text), maxLibraryText)]) }
	language, version := library()
	key.clientID = strings.Clone(key.clientID) // It must not keep the memory of a request.
	now := time.Now()
	return &Counter{counterKey: key, language: clip(language), version: clip(version), began: now, activeAt: now}
}

// Sent counts confirmed messages, and the bytes of their bodies.
func (c *Counter) Sent(messages, bytes int) {
	c.add(sentMessages, messages)
	c.add(sentBytes, bytes)
}

// Received counts delivered messages, and the bytes of their records.
func (c *Counter) Received(messages, bytes int) {
	c.add(receivedMessages, messages)
	c.add(receivedBytes, bytes)
}

// Refused counts one request as OverQuota, Denied or FailedSend.
func (c *Counter) Refused(why Kind) { c.add(why, 1) }

func (c *Counter) add(k Kind, n int) {
	if c != nil {
		c.counts[k].Add(int64(n))
	}
}

func (c *Counter) load() (now amounts) {
	for k := range now {
		now[k] = c.counts[k].Load()
	}
	return now
}
