package coordinator

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

func TestAnIdleClientForgetsItsReportsWhileTheCoordinatorAnswers(t *testing.T) {
	var j journal
	began := time.Now()
	j.add([]*report{{}}, &configsyncv1.SettleResponse{Ordered: []int32{0}, Version: 7})
	j.answered(began)
	if reports, _ := j.since(7); len(reports) != 1 {
		t.Errorf("it has %d recent reports", len(reports))
	}
	j.answered(time.Now().Add(2 * journalTime))
	_, older := j.since(7)
	_, newer := j.since(8)
	if j.entries != nil || older != configsyncv1.Replay_REPLAY_INCOMPLETE || newer != configsyncv1.Replay_REPLAY_COMPLETE {
		t.Errorf("it has %d reports; the replays end with %v and %v", len(j.entries), older, newer)
	}
}
