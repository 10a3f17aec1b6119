package classic

import (
	"slices"
	"sync"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/internal/position"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// This file reports how far the connections have read. By that, a coordinator recognises offsets of a divergent log.

const (
	progressInterval = 2 * time.Second
	// progressBatch is the number of queues in one message. That many fit even with the longest client ids.
	progressBatch = 100
	// maxFinalReports bounds the reports of closed connections that wait for a coordinator. A consumer whose report is
	// dropped has its offset trusted when it returns.
	maxFinalReports = 1 << 16
)

// closedConnProgress has the progress of closed connections until it is sent. The zero value is empty.
type closedConnProgress struct {
	mu      sync.Mutex
	reports []*configsyncv1.QueueProgress
}

func (f *closedConnProgress) add(report *configsyncv1.QueueProgress) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.reports) < maxFinalReports {
		f.reports = append(f.reports, report)
	}
}

func (f *closedConnProgress) take() (all []*configsyncv1.QueueProgress) {
	f.mu.Lock()
	defer f.mu.Unlock()
	all, f.reports = f.reports, nil
	return all
}

func (c *conn) connectionID() position.ConnectionID {
	return position.ConnectionID{Proxy: c.server.groups.proxyID, Connection: uint64(c.id)}
}

// connStateForReport returns the Conn of a position report. It is zero for a commit after a lookup, as an application
// may commit an offset that it has looked up without ever pulling there. A plain pull consumer may do that with any
// offset.
func (c *cursor) connStateForReport(report position.Report) (v position.Connection) {
	if c.pendingPulls.Load() == 0 && c.conn.server.groups.membersOnConn(c.conn)[c.group].isPlainPullConsumer(c.topic) {
		return v
	}
	c.conn.mu.Lock()
	lookedUp := c.conn.offsetLookups[groupQueue{broker: c.broker, queue: c.queue}].ExplainsJump(report.NextOffset)
	c.conn.mu.Unlock()
	isKnownPlace := report.Validated.Known && report.Absence == position.NotAbsent
	if !lookedUp || isKnownPlace || c.pendingPulls.Load() > 0 {
		c.withPosition(func(p *position.Position) {
			v = p.Connection(c.conn.connectionID(), !syncx.IsClosed(c.conn.closed), time.Now())
		})
	}
	return v
}

// isPlainPullConsumer reports whether the member is Java's plain pull consumer, whose subscriptions have no version.
func (m *member) isPlainPullConsumer(topic string) bool {
	return m != nil && m.GetConsumeType() == activeConsumer &&
		m.subscriptions[topic] != nil && m.subscriptions[topic].version == 0
}

// takeProgressReport returns the cursor's report, or nil if nothing has changed.
func (c *cursor) takeProgressReport(now time.Time) *configsyncv1.QueueProgress {
	c.mu.Lock()
	defer c.mu.Unlock()
	progress, changed := c.position.TakeUnreportedProgress(c.conn.connectionID(), !syncx.IsClosed(c.conn.closed), now)
	if !changed {
		return nil
	}
	return progress.Proto(c.group, c.topic, c.id)
}

// reportFinalProgress has the last progress of a closed connection sent at once.
func (c *conn) reportFinalProgress() {
	now := time.Now()
	for _, cursor := range c.cursorsOf(nil, "") {
		if report := cursor.takeProgressReport(now); report != nil {
			cursor.broker.closedConnProgress.add(report)
			cursor.broker.reportWakeup.Send()
		}
	}
}

// takeProgressReports returns the reports of all connections that have changed at this broker group.
func (b *Broker) takeProgressReports() (all []*configsyncv1.QueueProgress) {
	now := time.Now()
	for _, c := range b.server.connections() {
		for _, cursor := range c.cursorsOf(b, "") {
			if report := cursor.takeProgressReport(now); report != nil {
				all = append(all, report)
			}
		}
	}
	return all
}

func sendProgress(stream coordinator.PullerStream, all []*configsyncv1.QueueProgress) error {
	for part := range slices.Chunk(all, progressBatch) {
		news := &configsyncv1.RelayPullersRequest_Progress{Progress: &configsyncv1.PullerProgress{Queues: part}}
		if err := stream.Send(&coordinatorMsg{News: news}); err != nil {
			return err
		}
	}
	return nil
}

// takeVIPOffsetLookup is takeOffsetLookup for a Java client up to 4.5.0, which looks offsets up on a second connection.
// Without it, a broadcasting consumer that starts at the end of a queue would seem to come from another log.
func (c *conn) takeVIPOffsetLookup(b *Broker, q queue, offset int64) (lookup position.OffsetLookup) {
	c.mu.Lock()
	usesVIP := firstVIPVersion <= c.drainState.javaVersion && c.drainState.javaVersion < firstNonVIPVersion
	c.mu.Unlock()
	if !usesVIP {
		return lookup
	}
	for _, other := range c.server.connections() {
		if other.onVIPPort && other.remoteAddr.Addr() == c.remoteAddr.Addr() && !lookup.ExplainsStart(offset) {
			lookup = other.takeOffsetLookup(b, q, offset)
		}
	}
	return lookup
}
