package pulls

import (
	"slices"
	"sync"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/internal/position"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// This file reports how far the connections have read. By that, a coordinator recognises offsets of a divergent log.

const (
	// ProgressInterval is how often ReportProgress is to be called.
	ProgressInterval = 2 * time.Second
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

func (c *Conn) connectionID() position.ConnectionID {
	return position.ConnectionID{Proxy: c.service.groups.ProxyID(), Connection: uint64(c.ID)}
}

// connStateForReport returns the Conn of a position report. It is zero for a commit after a lookup, as an application
// may commit an offset that it has looked up without ever pulling there. A plain pull consumer may do that with any
// offset.
func (c *cursor) connStateForReport(report position.Report) (v position.Connection) {
	if c.pendingPulls.Load() == 0 && c.conn.groups.Members()[c.group].IsPlainPullConsumer(c.topic) {
		return v
	}
	c.conn.mu.Lock()
	lookedUp := c.conn.offsetLookups[groupQueue{broker: c.broker, queue: c.queue}].ExplainsJump(report.NextOffset)
	c.conn.mu.Unlock()
	isKnownPlace := report.Validated.Known && report.Absence == position.NotAbsent
	if !lookedUp || isKnownPlace || c.pendingPulls.Load() > 0 {
		c.withPosition(func(p *position.Position) {
			v = p.Connection(c.conn.connectionID(), !c.conn.IsClosed(), time.Now())
		})
	}
	return v
}

// takeProgressReport returns the cursor's report, or nil if nothing has changed.
func (c *cursor) takeProgressReport(now time.Time) *configsyncv1.QueueProgress {
	c.mu.Lock()
	defer c.mu.Unlock()
	progress, changed := c.position.TakeUnreportedProgress(c.conn.connectionID(), !c.conn.IsClosed(), now)
	if !changed {
		return nil
	}
	return progress.Proto(c.group, c.topic, c.id)
}

// ReportFinalProgress has the last progress of a closed connection sent at once.
func (c *Conn) ReportFinalProgress() {
	now := time.Now()
	for _, cursor := range c.cursorsOf(nil, "") {
		if report := cursor.takeProgressReport(now); report != nil {
			cursor.broker.closedConnProgress.add(report)
			cursor.broker.WakeReporter()
		}
	}
}

// takeProgressReports returns the reports of all connections that have changed at this broker group.
func (b *broker) takeProgressReports() (all []*configsyncv1.QueueProgress) {
	now := time.Now()
	for _, c := range b.service.connections() {
		for _, cursor := range c.cursorsOf(b, "") {
			if report := cursor.takeProgressReport(now); report != nil {
				all = append(all, report)
			}
		}
	}
	return all
}

// ReportProgress sends a coordinator the progress of the open connections, as far as it has changed.
func (s *Service) ReportProgress(b *brokers.Broker, stream coordinator.PullerStream) error {
	return sendProgress(stream, s.brokerOf(b).takeProgressReports())
}

// ReportClosedConns sends a coordinator the last progress of the connections that have ended.
func (s *Service) ReportClosedConns(b *brokers.Broker, stream coordinator.PullerStream) error {
	waiting := &s.brokerOf(b).closedConnProgress
	final := waiting.take()
	err := sendProgress(stream, final)
	if err != nil {
		for _, report := range final { // The next stream gets them.
			waiting.add(report)
		}
	}
	return err
}

func sendProgress(stream coordinator.PullerStream, all []*configsyncv1.QueueProgress) error {
	for part := range slices.Chunk(all, progressBatch) {
		news := &configsyncv1.RelayPullersRequest_Progress{Progress: &configsyncv1.PullerProgress{Queues: part}}
		if err := stream.Send(&configsyncv1.RelayPullersRequest{News: news}); err != nil {
			return err
		}
	}
	return nil
}

// takeVIPOffsetLookup is takeOffsetLookup for a Java client up to 4.5.0, which looks offsets up on a second connection.
// Without it, a broadcasting consumer that starts at the end of a queue would seem to come from another log.
func (c *Conn) takeVIPOffsetLookup(b *broker, q queue, offset int64) (lookup position.OffsetLookup) {
	if !wire.UsesVIPChannel(c.JavaVersion()) {
		return lookup
	}
	for _, other := range c.service.connections() {
		if other.OnVIPPort && other.RemoteAddr.Addr() == c.RemoteAddr.Addr() && !lookup.ExplainsStart(offset) {
			lookup = other.takeOffsetLookup(b, q, offset)
		}
	}
	return lookup
}
