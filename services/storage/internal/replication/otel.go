package replication

import (
	"sync/atomic"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/instrument"
	"github.com/tandemlog/tandem/services/storage/internal/replication/link"
)

// badReason says why first bytes or a report were not accepted.
type badReason uint8

const (
	badNone        badReason = iota
	badSilent                // nothing, or not enough, before the interval was over
	badShort                 // closed before eight bytes
	badText                  // printable characters
	badTLS                   // a TLS record
	badNegative              // a negative offset
	badBeyond                // beyond what was sent, the first one beyond the log's end
	badBelowFirst            // the log does not begin that early any more
	badToken                 // unknown, used or expired
	badStart                 // not the start that was granted
	badLegacy                // a plain slave while these are not served, or not from its address
	badNotWritable           // a plain slave while this node is no writable master
	badTooMany               // no place left
	badEvicted               // pushed out by later connections that had not spoken either
	badStopping              // this node is stopping
	badController            // the handshake of a RocketMQ slave in controller mode
	badRemoting              // a request for a broker's remoting port
	badUnknown               // another protocol
	badWentBack              // below the report before; counted, but taken
	badHandshake             // of TLS
	numBadReasons
)

var badNames = [numBadReasons]string{
	"none", "silent", "short", "text", "tls", "negative", "beyond", "below_first", "token", "start", "legacy_refused",
	"not_open", "too_many", "crowded_out", "stopping", "controller_mode", "remoting", "unknown", "went_back",
	"handshake",
}

// masterCounters holds the Master's counts. The metrics read them, so counting costs one atomic addition.
type masterCounters struct {
	link.Counters
	badFirst, badReport [numBadReasons]atomic.Int64
}

// measureTraffic registers what both ends count; side is "master" or "slave".
func measureTraffic(set *instrument.Set, side string, c *link.Counters) {
	prefix := "storage.replication." + side + "."
	set.Total(prefix+"bytes", "By", "Bytes of the log that went over replication links.", c.Bytes.Load)
	set.Total(prefix+"frames", "{frame}", "Frames with a body.", c.Frames.Load)
	set.Total(prefix+"heartbeats", "{frame}", "Frames without a body.", c.Heartbeats.Load)
	set.Total(prefix+"reports", "{report}", "Reports of slaves.", c.Reports.Load)
}

func (m *Master) registerMetrics(meter metric.Meter) {
	set := instrument.New(meter)
	measureTraffic(set, "master", &m.count.Counters)
	set.Totals("storage.replication.master.bad_firsts", "{connection}",
		"Connections whose first bytes were not accepted, by reason.", observeBad(&m.count.badFirst))
	set.Totals("storage.replication.master.bad_reports", "{report}",
		"Reports of sessions that were not accepted, by reason.", observeBad(&m.count.badReport))
	set.Gauge("storage.replication.master.sessions", "{session}", "Slaves that are connected.", func() int64 {
		m.mu.Lock()
		defer m.mu.Unlock()
		return int64(len(m.sessions))
	})
	set.Gauge("storage.replication.master.in_sync", "{slave}", "Slaves that are in sync.",
		func() int64 { return int64(m.InSync()) })
	set.Gauges("storage.replication.master.lag", "By",
		"How far a slave is behind; plain RocketMQ slaves share node -1, the worst counts.",
		func(observe instrument.Observe) {
			lags := make(map[int64]int64)
			for _, s := range m.Slaves() {
				lags[s.NodeID] = max(lags[s.NodeID], s.LagBytes)
			}
			for node, lag := range lags {
				observe(lag, attribute.Int64("node", node))
			}
		})
	set.LogErr(m.log)
}

func observeBad(by *[numBadReasons]atomic.Int64) func(instrument.Observe) {
	return func(observe instrument.Observe) {
		for r := badNone + 1; r < numBadReasons; r++ {
			if n := by[r].Load(); n > 0 {
				observe(n, attribute.String("reason", badNames[r]))
			}
		}
	}
}

func (s *Slave) registerMetrics(meter metric.Meter) {
	set := instrument.New(meter)
	measureTraffic(set, "slave", &s.count)
	set.Total("storage.replication.slave.connects", "{link}", "Links to the upstream that came about.", s.connects.Load)
	set.Totals("storage.replication.slave.link_ends", "{link}", "Ends of links to the upstream, by reason.",
		func(observe instrument.Observe) {
			s.mu.Lock()
			defer s.mu.Unlock()
			for reason, n := range s.ends {
				observe(n, attribute.String("reason", reason))
			}
		})
	set.LogErr(s.log)
}
