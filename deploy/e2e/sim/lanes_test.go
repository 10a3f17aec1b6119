package sim

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// The other scenes and the runs test lanes only if the simulated proxies use them.
func TestMessagesBetweenProxyAndStorageLeaveGRPC(t *testing.T) {
	m := newMeter()
	onStage(t, "3", world.Services, func(s *stage) {
		const count, size = 500, 20_000
		s.addTopic("orders", "NORMAL", 1)
		c := s.classicCallerAt(s.world.Proxies[0])
		seen := m.during(func() {
			for range count {
				c.send("orders", 0, size, "").wait()
			}
			if got := c.pullUntil(time.Now().Add(time.Minute), "readers", 0, count); got < count*size {
				t.Errorf("only %d bytes have arrived", got)
			}
		})
		for _, method := range []string{
			storagev1.SendService_SendGroups_FullMethodName, storagev1.MessageService_Get_FullMethodName,
		} {
			if seen.byPurpose[method].bytes > count*size/5 {
				t.Errorf("gRPC has carried much of the messages:\n%v", seen)
			}
		}
	}, func(o *world.Options) { o.Tap, o.Spans, o.LargeMessages, o.SyncFlush = m.see, nil, true, false })
}
