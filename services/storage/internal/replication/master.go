package replication

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"
	"golang.org/x/time/rate"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/replication/acks"
	"github.com/tandemlog/tandem/services/storage/internal/replication/link"
	"github.com/tandemlog/tandem/services/storage/internal/replication/wire"
)

// maxPending is the most connections that may wait without having sent a valid handshake. Beyond that number, the
// oldest one is closed.
const maxPending = 256

// Source is the commit log that a master streams to its slaves. Its methods must be safe for concurrent use. If it also
// implements link.FileSource, the master uses sendfile for the slaves with which it has agreed on large frames.
type Source interface {
	link.Source
	// Written returns the watermark of the log's end. The watermark is closed when the log is truncated.
	Written() *watermark.Mark
	// FirstOffset returns the offset at which the first file begins.
	FirstOffset() int64
	// FileSize returns the size of each of the log's files.
	FileSize() int64
}

// MasterOptions configure a Master. A field with the zero value gets its default. The names in parentheses are
// RocketMQ's settings.
type MasterOptions struct {
	// Heartbeat is the longest pause between two frames (haSendHeartbeatInterval). The default is 5 s.
	Heartbeat time.Duration
	// Housekeeping is how long a slave may be silent before its connection is closed (haHousekeepingInterval). The
	// default is 20 s. It also applies before the first report, which a RocketMQ 4.9 slave sends only after 5 to 6 s.
	Housekeeping time.Duration
	// BatchSize is the largest frame body for RocketMQ's slaves, and for Tandem's slaves that have not asked for larger
	// frames (haTransferBatchSize). The default is 32 KiB.
	BatchSize int
	// MaxFrame is the largest frame body that the master agrees to when a Tandem slave asks for more than BatchSize.
	// The default is 256 KiB.
	MaxFrame int
	// MaxSlaves limits the number of slaves. It counts the connected slaves, and the slaves that have been granted a
	// token for connecting and have not used it yet. The default is 16, and the maximum is 64.
	MaxSlaves int
	// LegacySlaves lets RocketMQ's own slaves connect while the master accepts writes. Unlike Tandem's slaves, they
	// present no token.
	LegacySlaves bool
	// LegacyPeers lists the addresses from which RocketMQ's slaves may connect. If it is empty, none may. All
	// connections from one address count as one slave.
	LegacyPeers []netip.Addr
	// LegacyOutside is true if RocketMQ's slaves only copy the log, and do not count towards the slaves that must
	// confirm a put.
	LegacyOutside bool
	// StartFromLast makes a RocketMQ slave with an empty log start at the newest file, as a RocketMQ master does.
	// Otherwise it starts at the first file.
	StartFromLast bool
	// FallBehindMax is the lag in bytes at which a slave stops counting as in sync (haSlaveFallbehindMax). The default
	// is 256 MiB.
	FallBehindMax int64
	Quota         Quota
	// Congestion names the TCP congestion control algorithm of the connections. If it is empty, the system's default is
	// used.
	Congestion string
	TLS        TLS
	Log        *slog.Logger
	Meter      metric.Meter
}

func (o MasterOptions) withDefaults() MasterOptions {
	o.Heartbeat = cmp.Or(o.Heartbeat, 5*time.Second)
	o.Housekeeping = cmp.Or(o.Housekeeping, 20*time.Second)
	o.BatchSize = min(cmp.Or(o.BatchSize, wire.BatchSize), wire.MaxBody)
	o.MaxFrame = min(cmp.Or(o.MaxFrame, 256<<10), wire.MaxBody)
	o.MaxSlaves = min(cmp.Or(o.MaxSlaves, 16), acks.MaxSlaves)
	o.FallBehindMax = cmp.Or(o.FallBehindMax, 256<<20)
	peers := make([]netip.Addr, len(o.LegacyPeers))
	for i, p := range o.LegacyPeers {
		peers[i] = p.Unmap().WithZone("")
	}
	o.LegacyPeers = peers
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	return o
}

// Master streams the commit log to slaves, and counts their reports. It corresponds to the server side of RocketMQ's
// HAService. A Tandem slave first calls Follow over gRPC to get a grant, which is the permission for one connection. It
// then connects with the grant's token. All methods are safe for concurrent use.
type Master struct {
	o       MasterOptions
	src     Source
	log     *slog.Logger
	acks    *acks.Tracker
	pending *link.PendingConns
	count   masterCounters
	demand  demand

	// mu guards the following fields. It is never held during a wait or a write to a connection.
	mu sync.Mutex
	// open is true between Open and Shut, while the master accepts writes.
	open     bool
	stopped  bool
	sessions map[*session]struct{}
	// grants holds the permissions to connect that slaves have been given and have not used yet, by their tokens.
	grants map[wire.Token]*grant
	// offline holds the last status of the slaves that have disconnected, for at most maxOffline slaves.
	offline map[acks.Key]SlaveStatus
	// expected holds the last reports of the slaves that are about to connect again; see Expect.
	expected map[acks.Key]*acks.Member
}

// NewMaster creates a Master. The reports of its slaves confirm no put until Open is called. The Master uses src only
// to serve slaves, and to compute how far they are behind.
func NewMaster(o MasterOptions, src Source) *Master {
	o = o.withDefaults()
	m := &Master{
		o: o, src: src, log: o.Log.With("component", "replication"),
		demand:   demand{origin: time.Now()},
		pending:  link.NewPendingConns(maxPending),
		sessions: make(map[*session]struct{}),
		grants:   make(map[wire.Token]*grant),
		offline:  make(map[acks.Key]SlaveStatus),
		expected: make(map[acks.Key]*acks.Member),
	}
	m.acks = acks.New(o.MaxSlaves, o.FallBehindMax, func() int64 { return src.Written().Load() })
	m.registerMetrics(o.Meter)
	return m
}

// Run accepts connections on ln until ctx ends or the listener fails. It returns nil in the first case, and the
// listener's error in the second. Before it returns, it closes ln and all sessions, and waits for their goroutines.
func (m *Master) Run(ctx context.Context, ln net.Listener) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var wg sync.WaitGroup
	defer wg.Wait()
	defer context.AfterFunc(ctx, func() { _ = ln.Close() })() // Nothing can be done if Close fails.
	m.mu.Lock()
	m.stopped = false
	m.mu.Unlock()
	m.pending.Open()
	wg.Go(func() { m.housekeep(ctx) })

	err := m.accept(ctx, ln, &wg)
	stopping := ctx.Err() != nil
	cancel()
	m.mu.Lock()
	m.stopped = true
	m.mu.Unlock()
	m.pending.Close()
	m.Shut(ErrStopped)
	if stopping {
		return nil
	}
	_ = ln.Close() // The error of accept is more useful than an error of Close.
	return err
}

// accept serves each new connection in its own goroutine, like RocketMQ's AcceptSocketService. After a temporary error,
// such as too many open files, it pauses and tries again.
func (m *Master) accept(ctx context.Context, ln net.Listener, wg *sync.WaitGroup) error {
	pause := backoff.Backoff{Min: 5 * time.Millisecond, Max: time.Second}
	warning := rate.Sometimes{Interval: time.Minute}
	for {
		conn, err := ln.Accept()
		switch {
		case err == nil:
			pause.Reset()
			wg.Go(func() { m.greet(conn) })
			continue
		case ctx.Err() != nil:
			return nil //nolint:nilerr // ctx has ended, so the listener was closed on purpose
		case errors.Is(err, net.ErrClosed):
			return link.ErrBroken.WithMsg("the replication listener was closed").Wrap(err)
		}
		warning.Do(func() { m.log.Warn("accept failed", "error", err) })
		pause.Wait(ctx)
	}
}

// housekeep runs the periodic checks until ctx ends. It updates which slaves are in sync, expires the tokens that no
// slave has connected with in time, and reports stalled slaves.
func (m *Master) housekeep(ctx context.Context) {
	ticker := time.NewTicker(max(m.o.Housekeeping/20, time.Millisecond))
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		now := time.Now()
		m.acks.Tick(now)
		m.expireGrants(now)
		m.reportStalls(now)
	}
}

// Open begins an epoch, a period in which this node accepts writes as the master. ownStart is the log offset at which
// the epoch begins. A slave's report of a lower offset confirms no put. Open closes the watermarks of the previous
// epoch, so callers must get new ones from Acked. From now on RocketMQ's slaves are served, if the options allow them.
func (m *Master) Open(ownStart int64) {
	m.acks.Open(ownStart)
	m.mu.Lock()
	m.open = true
	m.mu.Unlock()
}

// Shut ends this node's period as the master (its epoch). It closes all sessions with slaves, and invalidates the
// tokens that slaves were granted for connecting. Callers that wait on a watermark of Acked get reason as their error.
// When Shut returns, no session uses the Source any more.
//
// The listener stays open, because other nodes may still need to copy this node's log. A slave that is granted a token
// after Shut can connect and receives the log, but its reports confirm no put until the next Open.
func (m *Master) Shut(reason error) {
	if reason == nil {
		reason = acks.ErrNotWritable
	}
	m.acks.Shut(reason)
	m.mu.Lock()
	m.open = false
	for key := range m.expected {
		m.stopExpecting(key)
	}
	ended := m.drop(func(*session) bool { return true }, func(*grant) bool { return true })
	m.mu.Unlock()
	finish(ended, reason)
}

// Revoke closes the sessions of one slave, and invalidates the tokens with which it could still connect. It returns
// when the sessions have ended.
func (m *Master) Revoke(nodeID int64, reason error) {
	if reason == nil {
		reason = ErrRevoked
	}
	m.mu.Lock()
	ended := m.drop(func(s *session) bool { return !s.legacy && s.Key.Node == nodeID },
		func(g *grant) bool { return g.NodeID == nodeID })
	m.mu.Unlock()
	finish(ended, reason)
}

// drop invalidates the unused tokens that the function grants selects, and stops counting the reports of the sessions
// that the function which selects. It returns these sessions, which the caller must end. The caller must hold m.mu.
func (m *Master) drop(which func(*session) bool, grants func(*grant) bool) []*session {
	for token, g := range m.grants {
		if grants(g) {
			delete(m.grants, token)
			close(g.gone)
		}
	}
	var ended []*session
	for s := range m.sessions {
		if which(s) {
			m.stopCounting(s)
			ended = append(ended, s)
		}
	}
	return ended
}

func finish(sessions []*session, reason error) {
	for _, s := range sessions {
		s.end(reason)
	}
	for _, s := range sessions {
		<-s.gone
	}
}

// Acked returns the watermark of the offset that k different slaves have confirmed. k must be at least 1. The watermark
// is valid for the current period as the master: Shut and the next Open close it, and between Shut and Open it is
// already closed. If k exceeds the possible number of slaves, the watermark never advances.
func (m *Master) Acked(k int) *watermark.Mark { return m.acks.Acked(k) }

// InSync returns the number of slaves that send reports and are less than FallBehindMax behind.
func (m *Master) InSync() int { return m.acks.InSync() }

// InSyncChanged returns a watermark that advances whenever InSync changes. If a slave merely falls behind, the change
// is noticed within a twentieth of the Housekeeping interval.
func (m *Master) InSyncChanged() *watermark.Mark { return m.acks.Changes() }

// SlavesAt names the slaves that have confirmed the log up to offset, and the other connected slaves.
func (m *Master) SlavesAt(offset int64) (confirmed, behind []string) { return m.acks.SlavesAt(offset) }

// CountAt returns how many slaves have confirmed the log up to offset, and how many of them had flushed it first.
func (m *Master) CountAt(offset int64) (acked, flushed int) { return m.acks.CountAt(offset) }

// Pair returns the slaves' confirmations as they count in a pair: a master, one slave, and a witness that votes but has
// no log. The master of a pair may confirm puts alone while its slave is away.
func (m *Master) Pair() acks.Pair { return acks.Pair{Tracker: m.acks} }

// invalid returns the error for an argument whose value breaks a rule.
func invalid(field string, value any, rule string) error {
	return errdefs.Invalid(field, "%s", rule).With(field, value)
}
