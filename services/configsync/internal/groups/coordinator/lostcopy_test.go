package coordinator

import (
	"errors"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
)

// The snapshot shows a message as finished by its dead letter, while the table's offset has not passed it.
func TestAMessageWhoseDeadLetterIsLostIsDeliveredAgain(t *testing.T) {
	const copyEnd = 3
	for name, c := range map[string]struct {
		change func(r *rig, snapshot []byte)
		want   []int64
	}{
		"the master returns":    {func(r *rig, s []byte) { r.restart(s) }, []int64{0}},
		"a slave with the copy": {func(r *rig, s []byte) { r.restart(s, copyEnd) }, []int64{0}},
		"a slave without it":    {func(r *rig, s []byte) { r.restart(s, copyEnd-1) }, []int64{0, 1}},
		"the same after a restart of the master": {func(r *rig, s []byte) {
			r.restart(s)
			r.restart(r.snapshot(), copyEnd-1)
		}, []int64{0, 1}},
		"a stand-in with it": {(*rig).loseMaster, []int64{0}},
		"a stand-in without it": {func(r *rig, s []byte) {
			r.setLog(func(l *storageclient.LogState) { l.ReadableOffset = copyEnd - 1 })
			r.loseMaster(s)
		}, []int64{0, 1}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.put("T", 0, 2)
				held := r.expect(&request{}, 0, 1)
				r.put("%DLQ%G", 0, 1)
				r.settle(later, 0, held[0])
				r.send(0, 0,
					&configsyncv1.Settlement{Handle: held[1].handle, Outcome: acked, CopyEnd: copyEnd, CopyEpoch: held[1].Epoch})
				c.change(r, r.snapshot())
				r.expect(&request{}, c.want...)
			})
		})
	}
}

// A classic consumer's retry is put first and confirmed afterwards, and the master can change in between.
func TestANewMasterConfirmsNoCopyThatItMayLack(t *testing.T) {
	const sharedEnd = 10
	for name, c := range map[string]struct {
		copyEnd                         int64
		isLossless, isElected, isDenied bool
	}{
		"in the shared log":        {copyEnd: sharedEnd},
		"after a forced promotion": {copyEnd: sharedEnd + 1, isDenied: true},
		"after an election":        {copyEnd: sharedEnd + 1, isLossless: true, isElected: true, isDenied: true},
		"after a handover":         {copyEnd: sharedEnd + 1, isLossless: true},
	} {
		t.Run(name, func(t *testing.T) {
			withTwoSlaves(t, func(r *rig) {
				former, saved := r.lineage.Last().Epoch, r.snapshot()
				r.stop()
				r.failover = c.isElected
				r.succession = &storagev1.Succession{PreviousEpoch: former, Complete: c.isLossless}
				r.restart(saved, sharedEnd)
				r.replicate(2*sharedEnd, 2*sharedEnd)
				req := &configsyncv1.ConfirmCopyRequest{Group: "G", Topic: "T", CopyEnd: c.copyEnd, CopyEpoch: former}
				_, err := r.c.ConfirmCopy(r.ctx(), req)
				r.check(c.isDenied && errors.Is(err, errNoSlaves) || !c.isDenied && err == nil, "the answer is %v", err)
				req.CopyEpoch = r.lineage.Last().Epoch
				_, err = r.c.ConfirmCopy(r.ctx(), req)
				r.must(err)
			})
		})
	}
}
