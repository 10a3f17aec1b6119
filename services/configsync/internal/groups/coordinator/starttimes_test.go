package coordinator

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// startTime returns what the coordinator reports to another broker group about the start of the group.
func (r *rig) startTime() int64 {
	resp, err := r.c.AlignStart(r.ctx(), &configsyncv1.AlignStartRequest{Group: "G", Topic: "T"})
	r.must(err)
	return resp.GetStartTimestamp()
}

// Without that time, a broker group that the group reaches later gives it all old messages.
func TestTheStartTimeOfAGroupOutlastsItsCoordinator(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		began := time.Now().UnixMilli()
		r.expect(&request{Start: latest})
		r.loseMaster(r.snapshot())
		r.check(r.startTime() == began, "at a stand-in: %d, want %d", r.startTime(), began)
		r.regainMaster()
		r.check(r.startTime() == began, "at the next master: %d, want %d", r.startTime(), began)
	})
}

func TestTheNextCoordinatorHasTheStartTimeFromAStandIn(t *testing.T) {
	inBothPlaces(t, func(r *rig, lead func(masters, standIns []byte)) {
		r.put("T", 0, 10)
		copied := r.snapshot()
		masters := r.lastSnapshot()
		r.loseMaster(copied)
		r.expect(&request{Start: latest})
		began := r.startTime()
		lead(masters, r.lastSnapshot())
		r.check(began > 0 && r.startTime() == began, "%d, want %d", r.startTime(), began)
	})
}
