package coordinator

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/services/internal/archive/newfolder"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// restorePeer leaves the node stopped and without a snapshot, and returns the file of a restored peer. By that file,
// group G has finished all of five messages but the first, and the offsets were read before the message 3.
func (r *rig) restorePeer() []byte {
	r.put("T", 0, 5)
	r.ack(r.expect(&request{}, 0, 1, 2, 3, 4)[1:]...)
	left := newfolder.Consumers{Time: time.Now().UnixMilli(), Progress: r.c.ExportProgress()}
	r.stop()
	r.must(r.tables.FlushCommits(r.t.Context()))
	r.must(r.fs.Remove("/inflight"))
	r.lineage = epochs.History{{Epoch: 1, ID: 77, Start: r.log.ReadableOffset}}
	r.firstRecent, r.silent = 3, []string{"peer"}
	return left.Encode()
}

func TestAnEmptyNodeThatLeadsFirstGetsTheNotesOfTheRestore(t *testing.T) {
	for name, lead := range map[string]func(r *rig, left []byte){
		"from its peer": func(r *rig, left []byte) { r.withPeerThatHas(newfolder.ConsumersName, left, r.start) },
		"from a master that is lost before its first snapshot": func(r *rig, left []byte) {
			r.slave, r.master = true, "peer"
			r.withPeerThatHas(newfolder.ConsumersName, left, func() {
				r.start()
				pass(time.Second)
				r.stop()
			})
			r.slave = false
			r.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				lead(r, r.restorePeer())
				pass(time.Minute)
				r.expect(&request{Group: "late", Start: latest}, 3, 4)
				r.expect(&request{}, 0)
				_, err := r.fs.Stat("/" + newfolder.ConsumersName)
				r.check(err != nil, "the file of the restore stays")
			})
		})
	}
}

func TestAnEmptyNodeThatLeadsWithoutTheNotesOfTheRestoreSkipsNothing(t *testing.T) {
	for name, c := range map[string]struct {
		prepare func(*rig)
		want    []int64
	}{
		"beside a silent peer":      {func(*rig) {}, []int64{0, 1, 2, 3, 4}},
		"not without one":           {func(r *rig) { r.silent = nil }, nil},
		"not on a RocketMQ store":   {func(r *rig) { r.wasEmpty = false }, nil},
		"not in a new broker group": {func(r *rig) { r.lineage[0].Start = 0 }, nil},
		"not after another leader": {func(r *rig) {
			r.wasEmpty = false
			r.start()
			pass(time.Minute)
			r.stop()
			r.wasEmpty = true
		}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				r.restorePeer()
				r.wasEmpty, r.storage = true, &timedStorage{rig: r, times: []int64{1, 2, 3, 4, 5}}
				c.prepare(r)
				r.start()
				pass(time.Minute)
				r.expect(&request{Group: "late", Start: latest}, c.want...)
				r.handOver(time.Second)
				pass(time.Minute)
				r.expect(&request{Group: "later", Start: latest}, c.want...)
			})
		})
	}
}

func TestARestoredNodeThatLeadsSecondDoesNotUndoAReset(t *testing.T) {
	simulate(t, func(r *rig) {
		left := r.restorePeer()
		r.wasEmpty = true
		r.start()
		r.reset(0)
		r.stop()
		r.must(r.fs.Remove("/inflight"))
		r.must(durable.WriteFile(r.fs, "/"+newfolder.ConsumersName, left))
		r.newEpoch(r.log.ReadableOffset)
		r.withPeer(r.c.snapshotFile.Latest().Data, r.start)
		pass(time.Minute)
		restore, _ := r.c.session.Load().groupMeta.RestoreInfo()
		readAt := restore.OffsetsReadAt
		r.check(readAt > 0, "the file has not replaced what the empty node assumed")
		r.expect(&request{}, 0, 1, 2, 3, 4)
		r.expect(&request{Group: "late", Start: latest}, 3, 4)
	})
}
