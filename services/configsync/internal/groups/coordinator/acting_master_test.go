package coordinator

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// loseMaster restarts the node as a slave with a snapshot, and has it act as master.
func (r *rig) loseMaster(snapshot []byte) {
	r.slave = true
	r.restart(snapshot)
	pass(actAfter - time.Millisecond)
	_, err := r.c.servingSession(r.ctx())
	r.check(r.c.ActingMasterStatus() == nil && errors.Is(err, errSlave), "it stands in at once: %v", err)
	pass(time.Millisecond)
	_, err = r.c.servingSession(r.ctx())
	r.check(errors.Is(err, errStartingOrStopping), "the first call: %v", err)
	synctest.Wait()
	_, err = r.c.servingSession(r.t.Context())
	r.check(errors.Is(err, errSlave), "a caller that has chosen no acting master is served: %v", err)
}

// succeedWithAll stops the coordinator, which reads the succession. The next master has the whole log.
func (r *rig) succeedWithAll() {
	r.stop()
	r.succession = &storagev1.Succession{PreviousEpoch: r.lineage.Last().Epoch, Complete: true}
}

// regainMaster restarts the node as the master of the next epoch, which has the whole log.
func (r *rig) regainMaster() {
	r.succeedWithAll()
	r.slave = false
	r.handOver(0)
}

func TestAStandInSharesMessages(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 6)
		r.ack(r.expect(&request{MaxMessages: 2}, 0, 1)...)
		r.loseMaster(r.snapshot())
		got := r.expect(&request{MaxMessages: 3}, 2, 3, 4)
		r.ack(got[0], got[2])
		r.settle(later, time.Second, got[1])
		r.expect(&request{Ordered: true})
		r.check(!r.locks("a"), "a stand-in gives a lock")
		_, err := r.c.PrepareCopy(r.ctx(), &configsyncv1.PrepareCopyRequest{Handle: got[1].handle})
		r.check(errors.Is(err, errNoSlaves), "a dead letter: %v", err)
		pass(saveInterval)
		r.check(r.offset("G") == 3 && r.describe().GetStandIn().GetSince() != nil, "offset %d", r.offset("G"))

		r.regainMaster()
		r.expect(&request{}, 3, 5)
	})
}

// The master may have ended that lease, and may have given the next messages to another member.
func TestAStandInRepeatsNoOrderedBatch(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 2)
		req := &request{AttemptId: "a", Ordered: true}
		r.expect(req, 0, 1)
		r.loseMaster(r.snapshot())
		r.expect(req)
	})
}

func TestAStandInGivesNoTokenForLiteTopics(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a")
		r.loseMaster(r.snapshot())
		token := r.subscribe("one", "b").GetToken()
		r.check(token == 0, "the token %x would let the caller skip the repetition at the master", token)
	})
}

func TestAStandInConfirmsNoUnsubscription(t *testing.T) {
	simulate(t, func(r *rig) {
		r.bind()
		r.subscribe("one", "a")
		r.loseMaster(r.snapshot())
		_, err := r.trySync("one", &liteRequest{Remove: []string{"a"}, Asked: true})
		r.check(errors.Is(err, errNoUnsubscription), "got %v, while a master may go on delivering", err)
	})
}

func TestAStandInNeverSkips(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setGroup(func(*entry.GroupConfig) {})
		r.put("T", 0, 10)
		r.put("T", 1, 10)
		r.loseMaster(r.snapshot())
		at := r.position(0, nil)
		r.check(at.GetBeginsAtFirst() && at.GetFirstOffset() == 0, "a group whose offsets it may lack: %v", at)
		r.expect(&request{QueueId: new(int32(0)), MaxMessages: 1}, 0)
		r.retain(5) // only this slave has removed them
		r.expect(&request{QueueId: new(int32(0))})
		pass(saveInterval)
		r.check(r.offset("G") == 0, "the offset is %d", r.offset("G"))
	})
}

func TestAStandInKeepsWhatOnlyItsMasterHasRemoved(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		held := r.lease(&request{MaxMessages: 2})
		r.loseMaster(r.snapshot())
		r.ack(r.expect(&request{MaxMessages: 1}, 2)...)
		_, err := r.c.Skip(r.ctx(), &configsyncv1.SkipRequest{Handle: held[0].handle, End: 2, MinQueueOffset: 5})
		r.must(err)
		r.ack(r.expect(&request{MaxMessages: 1}, 3)...)
		pass(time.Minute)
		r.expect(&request{MaxMessages: 1}, 0)
	})
}

func TestAStandInChecksPullers(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		r.commit(3)
		connected := r.verdict(stay, &report{Committed: 5, Next: 8})
		r.loseMaster(r.snapshot())
		r.verdict(stay, &report{Committed: 5, Next: 8, Basis: connected})
		r.verdict(stay, &report{Committed: 5, Next: 15, Basis: connected})
		// Each of these may have gone past a message whose retry only the master has.
		r.verdict(move, &report{Committed: 5, Next: 8, Basis: connected, CopyEnd: 11})
		r.verdict(move, &report{Committed: 5, Next: 8})
		r.verdict(await, &report{Committed: 5, Next: 15})
		r.regainMaster()
		r.verdict(stay, &report{Committed: 5, Next: 15})
	})
}

// The report of a dead letter is repeated, or is late, at a node that has not got the dead letter.
func TestAMessageIsNotFinishedWithoutItsCopy(t *testing.T) {
	const copyEnd = 2
	for name, c := range map[string]struct {
		change func(r *rig, snapshot []byte)
		want   []int64
	}{
		"the master returns":    {func(r *rig, s []byte) { r.restart(s) }, nil},
		"a slave with the copy": {func(r *rig, s []byte) { r.restart(s, copyEnd) }, nil},
		"a slave without it":    {func(r *rig, s []byte) { r.restart(s, copyEnd-1) }, []int64{0}},
		"a stand-in with it":    {(*rig).loseMaster, nil},
		"a stand-in without it": {func(r *rig, s []byte) {
			r.setLog(func(l *storageclient.LogState) { l.ReadableOffset = copyEnd - 1 })
			r.loseMaster(s)
		}, []int64{0}},
	} {
		for _, ordered := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s, ordered %v", name, ordered), func(t *testing.T) {
				simulate(t, func(r *rig) {
					r.put("T", 0, 1)
					req := push("a")
					req.Ordered, req.Caller = ordered, 7
					m := r.expect(req, 0)[0]
					snapshot := r.snapshot()
					r.put("%DLQ%G", 0, 1)
					c.change(r, snapshot)
					r.send(7, configsyncv1.Replay_REPLAY_COMPLETE,
						&configsyncv1.Settlement{Handle: m.handle, Outcome: acked, CopyEnd: copyEnd, CopyEpoch: m.Epoch})
					if r.slave {
						r.regainMaster()
					}
					req.Caller, req.Wait = 0, seconds(20)
					r.expect(req, c.want...)
				})
			})
		}
	}
}

func TestAnOrderedQueueGoesOnAfterItsAcknowledgementsWereLost(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 3)
		req := push("a")
		req.Ordered, req.Caller = true, 7
		r.expect(req, 0, 1, 2)
		r.loseMaster(r.snapshot()) // its proxy has confirmed the acknowledgements, and has crashed with it
		for range 6 {
			pass(10 * time.Second)
			_, err := r.c.Heartbeat(r.ctx(), &configsyncv1.HeartbeatRequest{Group: "G", ClientId: "a"})
			r.must(err)
		}
		r.regainMaster()
		req.Caller = 0
		r.alive("a", 40*time.Second)
		pass(10 * time.Second)
		r.expect(req, 0, 1, 2)
	})
}
