package coordinator

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

func TestAResetAfterACrashWaitsForTheBatchThatTheSnapshotLacks(t *testing.T) {
	simulate(t, func(r *rig) {
		req, lost, held := r.crashed()
		r.reset(6)
		r.send(7, configsyncv1.Replay_REPLAY_COMPLETE, lost...)
		for _, m := range held {
			pass(5 * time.Second)
			r.expect(req)
			r.ack(m)
		}
		r.expectAfter(10*time.Second, req, 6, 7, 8)
	})
}
