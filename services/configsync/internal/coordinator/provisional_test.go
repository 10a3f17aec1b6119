package coordinator

import (
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/table/entry"
)

// standInWithOldMessages has a stand-in that does not know the group, with ten messages in each of two queues.
func (r *rig) standInWithOldMessages(sawMaster bool) {
	r.put("T", 0, 10)
	r.put("T", 1, 10)
	r.stop()
	if sawMaster {
		r.masterLost = time.Now()
	}
	r.loseMaster(r.lastSnapshot())
}

// beginAtEnd is what a puller with CONSUME_FROM_LAST_OFFSET does in queue 0 if it is not sent to the first message.
func (r *rig) beginAtEnd() *configsyncv1.PositionBasis {
	r.t.Helper()
	at := r.position(0, nil)
	r.check(at.Offset == nil && !at.GetBeginsAtFirst(), "the puller gets the old messages: %v", at)
	return r.verdict(stay, &claim{Committed: 10, Next: 10, Chosen: true, Start: &configsyncv1.GroupStart{}})
}

// regainMasterWith brings the master back, whose table has this consume.from for the group.
func (r *rig) regainMasterWith(from string) {
	r.regainMaster()
	r.setGroup(func(g *entry.GroupConfig) {
		if from != "" {
			g.Attributes = map[string]string{"consume.from": from}
		}
	})
	pass(2 * saveInterval)
}

func TestTheMasterCorrectsTheStartOfAGroupThatAStandInDidNotKnow(t *testing.T) {
	for name, c := range map[string]struct {
		from      string
		sawMaster bool
		first     int64 // of queue 0; by the default rule, a group starts at the end of a queue that has lost messages
		want      [2]int64
	}{
		"earliest":                     {"earliest", true, 5, [2]int64{5, 0}},
		"default":                      {"", true, 5, [2]int64{10, 0}},
		"earliest, the slave was away": {"earliest", false, 5, [2]int64{5, 0}},
		"latest, the slave was away":   {"latest", false, 0, [2]int64{10, 10}},
		"default, the slave was away":  {"", false, 0, [2]int64{0, 0}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.begins[place{"T", 0}] = c.first
				r.standInWithOldMessages(c.sawMaster)
				connected := r.beginAtEnd()
				r.regainMasterWith(c.from)
				for id, want := range c.want {
					at := r.position(int32(id), nil)
					r.check(at.Offset != nil && at.GetOffset() == want, "queue %d: %v, want %d", id, at, want)
				}
				want := stay
				if c.want[0] < 10 {
					want = move
				}
				r.verdict(want, &claim{Committed: 10, Next: 10, Basis: connected})

				r.commit(10)
				r.handOverAfter(time.Second)
				pass(2 * saveInterval)
				r.check(r.offset("G") == 10, "the start is corrected a second time, to %d", r.offset("G"))
			})
		})
	}
}

func TestAStartThatAPullerHasChosenAtAStandInStays(t *testing.T) {
	byTime := &configsyncv1.GroupStart{Timestamp: new(int64(1))}
	for name, c := range map[string]*claim{
		"the first message": {},
		"a time":            {Committed: 10, Next: 10, Chosen: true, Start: byTime},
		"a seek":            {Committed: 10, Next: 10, Chosen: true},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.standInWithOldMessages(false)
				r.position(0, nil)
				r.verdict(stay, c)
				r.regainMasterWith("earliest")
				at := r.position(0, nil)
				r.check(at.GetResetEpoch() == 0, "the group is reset: %v", at)
			})
		})
	}
}
