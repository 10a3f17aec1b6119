package coordinator

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// An ordered consumer goes on after its dead letter. If none were stored, the message would come after its successors.
func TestADeadLetterIsStoredAlthoughACrashHasLostItsDelivery(t *testing.T) {
	simulate(t, func(r *rig) {
		req, _, held := r.crashed()
		isCopied := func(m message) bool {
			resp, err := r.c.PrepareCopy(r.ctx(), &configsyncv1.PrepareCopyRequest{Handle: m.handle})
			r.must(err)
			return !resp.GetFinished()
		}
		req.Caller = 0
		for range 6 { // The copy fails for a minute, and the consumer repeats its request.
			r.check(isCopied(held[0]), "the first message of the lost batch gets no dead letter")
			pass(10 * time.Second)
			r.expect(req)
		}
		r.ack(held[0], held[2])
		r.check(!isCopied(held[0]), "a finished message gets a further dead letter")
		r.check(isCopied(held[1]), "a message before an acknowledged one gets no dead letter")
	})
}
