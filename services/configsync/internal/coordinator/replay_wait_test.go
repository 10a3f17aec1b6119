package coordinator

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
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
				r.restart(r.snapshot(), r.log.Readable)
				r.alive("a", tc.want-time.Second)
				req.Caller = 0
				r.expectAfter(time.Second, req, tc.offsets...)
			})
		})
	}
}
