package syncer

import (
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
)

// masterClock converts the master's times to this node's clock, for spans. Its zero value is ready, and all methods
// may be called concurrently.
type masterClock struct {
	last atomic.Pointer[clockReading]
}

// clockReading is one moment by both clocks. The local time is monotonic, so setting this node's clock does no harm.
type clockReading struct{ master, local time.Time }

// learn takes the master's time from an answer, which the master has sent between asked and answered. The clocks are
// taken to differ as little as these bounds allow.
func (c *masterClock) learn(sent *timestamppb.Timestamp, asked, answered time.Time) {
	if sent != nil {
		underWay := min(max(answered.Sub(sent.AsTime()), 0), answered.Sub(asked))
		c.last.Store(&clockReading{master: sent.AsTime(), local: answered.Add(-underWay)})
	}
}

// sentAt returns when the master sent a transfer. That is before waitedSince if this node was busy with earlier ones.
func (c *masterClock) sentAt(t *configsyncv1.TransferTrace, waitedSince, arrived time.Time) time.Time {
	reading := c.last.Load()
	if reading == nil || t.GetSendTime() == nil {
		return pushStartTime(t, waitedSince, arrived)
	}
	sent := reading.local.Add(t.GetSendTime().AsTime().Sub(reading.master))
	if sent.After(arrived) || arrived.Sub(sent) > tabletrace.MaxAge { // The master's clock was set meanwhile.
		return arrived
	}
	return sent
}
