package coordinator

import (
	"fmt"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// The snapshot shows a batch as held, and the proxy that may have taken its acknowledgements has crashed too.
func TestTheWaitForABatchWhoseReportsMayBeLost(t *testing.T) {
	for name, tc := range map[string]struct {
		offsets    []int64
		ordered    bool
		held, want time.Duration
	}{
		"one young message": {[]int64{0}, true, 0, 17 * time.Second},
		"a slow listener":   {[]int64{0}, true, 10 * time.Second, 45 * time.Second},
		"several messages":  {[]int64{0, 1}, true, 0, 45 * time.Second},
		"without order":     {[]int64{0}, false, 0, 10 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.put("T", 0, len(tc.offsets))
				req := push("a")
				req.Ordered, req.Caller = tc.ordered, 7
				for _, m := range r.lease(req) {
					r.send(7, 0, &configsyncv1.Settlement{Handle: m.handle, Outcome: sent})
				}
				pass(tc.held)
				r.restart(r.snapshot(), r.log.ReadableOffset)
				r.alive("a", tc.want-time.Second)
				req.Caller = 0
				r.expectAfter(time.Second, req, tc.offsets...)
			})
		})
	}
}

// The old master may be alive behind a firewall. With the rig's timeout, it goes on serving for 9 s.
func TestAQuickElectionShortensNoWaitForOrder(t *testing.T) {
	for silence, want := range map[time.Duration]time.Duration{0: 24 * time.Second, time.Minute: 15 * time.Second} {
		simulate(t, func(r *rig) {
			req := push("a")
			req.Ordered, req.Caller = true, 7
			r.lease(req)
			r.put("T", 0, 1)
			before := r.snapshot()
			r.stop()
			r.failover, r.silent, r.masterLost = true, []string{"old master"}, time.Now().Add(-silence)
			r.restart(before, r.log.ReadableOffset)
			req.Caller = 0
			r.expectAfter(want, req, 0)
		})
	}
}

func TestAForcedStandInAsksForTheReportsThatItsMasterTook(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 2)
		r.expect(&request{}, 0, 1)
		ofMaster, version := r.snapshot(), r.c.snapshotFile.Latest().Version
		r.loseMaster(ofMaster)
		pass(time.Minute)
		r.lease(&request{})
		ofStandIn := r.snapshot()
		r.check(r.c.snapshotFile.Latest().IsFromActingMaster(), "the stand-in has taken no snapshot")
		r.stop()
		r.slave, r.succession = false, nil
		r.restart(ofStandIn, r.log.ReadableOffset)
		_, err := r.tryLease(r.ctx(), &request{Caller: 7, Ordered: true})
		refusal := errdefs.As(err)
		r.check(refusal != nil && refusal.Meta["version"] == fmt.Sprint(version), "%v, want version %d", err, version)
	})
}
