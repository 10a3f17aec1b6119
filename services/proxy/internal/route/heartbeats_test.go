package route

import (
	"testing"
	"testing/synctest"
)

func TestOnlyAMasterOfALaterEpochSucceedsARunningMaster(t *testing.T) {
	for name, tc := range map[string]struct {
		other heartbeat
		want  string
	}{
		"a promoted slave": {heartbeat{isLeader: true, logID: 1, epoch: 4}, "other"},
		"a slave":          {heartbeat{logID: 1, epoch: 4}, ""},
		"an older master":  {heartbeat{isLeader: true, logID: 1, epoch: 2}, ""},
		"the same epoch":   {heartbeat{isLeader: true, logID: 1, epoch: 3}, ""},
		"another log":      {heartbeat{isLeader: true, logID: 2, epoch: 4}, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			beats := newHeartbeats([]string{"master", "other"})
			beats.record("master", heartbeat{isLeader: true, logID: 1, epoch: 3})
			beats.record("other", tc.other)
			if got := beats.successorOf("master"); got != tc.want {
				t.Errorf("%s: the successor is %q, want %q", name, got, tc.want)
			}
			synctest.Sleep(PollInterval)
			if got := beats.successorOf("master"); got != "" {
				t.Errorf("%s: the successor is %q after its silence", name, got)
			}
		})
	}
}

func TestOnlyAMasterLeadsAnEpoch(t *testing.T) {
	hs := newHeartbeats([]string{"old", "slave", "drill"})
	hs.record("old", heartbeat{isLeader: true, epoch: 2})
	hs.record("slave", heartbeat{epoch: 2})
	hs.record("drill", heartbeat{isLeader: true})
	for addr, want := range map[string]int64{"old": 2, "slave": 0, "drill": 0, "unknown": 0} {
		if got := hs.epochLedBy(addr); got != want {
			t.Errorf("%s leads epoch %d, want %d", addr, got, want)
		}
	}
}
