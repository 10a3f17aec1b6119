package coordinator

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// expectStreams checks the pauses of all streams of queue ends that were opened so far.
func (r *rig) expectStreams(want ...time.Duration) {
	r.t.Helper()
	synctest.Wait()
	r.watching.Lock()
	defer r.watching.Unlock()
	r.check(slices.Equal(r.watchPauses, want), "streams with the pauses %v, want %v", r.watchPauses, want)
}

func TestSendsAreFollowedSlowlyWhileNoConsumerLeases(t *testing.T) {
	simulate(t, func(r *rig) {
		r.expect(&request{})
		r.put("T", 0, 1)
		r.expectStreams(0)
		pass(2 * minWatchIdleTime)
		r.put("T", 0, 1)
		r.expectStreams(0, slowWatchPause)
		r.expect(&request{MaxMessages: 2}, 0, 1)
		r.expectStreams(0, slowWatchPause, 0)
	})
}

func TestALongPollKeepsThePromptStream(t *testing.T) {
	simulate(t, func(r *rig) {
		r.after(time.Minute, func() { r.put("T", 0, 1) })
		r.expectAfter(time.Minute, &request{}, 0)
		r.expectStreams(0)
	})
}
