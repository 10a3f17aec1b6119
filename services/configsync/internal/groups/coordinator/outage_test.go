package coordinator

import (
	"slices"
	"testing"
	"time"
)

func TestAfterALongerOutageOneSuccessBringsBatchesBack(t *testing.T) {
	for _, receivesAtOnce := range []int{1, 20} {
		simulate(t, func(r *rig) {
			r.put("T", 0, 6)
			req := &request{Invisible: seconds(10)}
			for range 6 {
				for range receivesAtOnce {
					if batch := r.lease(req); len(batch) > 0 {
						r.settle(sent, 0, batch...)
					}
				}
				pass(10 * time.Second)
			}
			r.ack(r.expect(req, 0)...)
			r.expect(req, 1, 2, 3, 4, 5)
		})
	}
}

// The consumer acknowledges nothing of a batch that has the bad message.
func TestWithFewRetriesOnlyTheBadMessageBecomesADeadLetter(t *testing.T) {
	for attempts := int32(1); attempts <= 4; attempts++ {
		for _, ordered := range []bool{false, true} {
			simulate(t, func(r *rig) {
				r.put("T", 0, 16)
				kills := func(m message) bool { return m.QueueOffset == 9 && m.action == deliver }
				var tries int32
				for finished := 0; finished < 16; {
					batch := r.lease(&request{Ordered: ordered, MaxAttempts: attempts, Wait: seconds(90)})
					r.check(len(batch) > 0, "stuck after %d messages", finished)
					r.settle(sent, 0, batch...)
					if slices.ContainsFunc(batch, kills) {
						tries++
						continue
					}
					for _, m := range batch {
						r.check(m.action == deliver || m.QueueOffset == 9, "%v is a dead letter", m)
					}
					r.ack(batch...)
					finished += len(batch)
				}
				r.check(tries >= attempts && tries <= attempts+3, "%d tries with a limit of %d", tries, attempts)
			})
		}
	}
}
