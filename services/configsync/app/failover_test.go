package app

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/configsync/internal/storageclient"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// followTime is a second less the interval at which a node learns its storage's role.
const followTime = 750 * time.Millisecond

// silence has the messages between node a and others lost without an error.
func (w *world) silence(a int, others ...int) {
	w.net.mu.Lock()
	defer w.net.mu.Unlock()
	for _, b := range others {
		w.net.silent[a][b], w.net.silent[b][a] = true, true
	}
}

// elect makes node 1 the master, unknown to the old one, and fails the test unless it leads node 2 in time.
func (w *world) elect() {
	w.t.Helper()
	w.promote(1, true)
	<-time.After(followTime)
	if epoch, _, err := w.nodes[1].parts().role.LeadingEpoch(); epoch != w.epoch {
		w.t.Errorf("node 1 does not lead in epoch %d after %v: %v", w.epoch, followTime, err)
	}
	if epoch := w.nodes[2].parts().syncer.FollowedEpoch(); epoch != w.epoch {
		w.t.Errorf("node 2 follows epoch %d after %v, not %d", epoch, followTime, w.epoch)
	}
}

// TestFollowsTheStorageWithinASecond: neither the new master nor its slave waits for a dead peer.
func TestFollowsTheStorageWithinASecond(t *testing.T) {
	t.Parallel()
	scene(t, "the master refuses connections", func(w *world) {
		w.nodes[0].kill()
		w.elect()
	})
	scene(t, "the master is silent", func(w *world) {
		w.silence(0, 1, 2)
		<-time.After(3 * time.Second)
		w.elect()
	})
	scene(t, "the master's storage restarts while a peer is dead", func(w *world) {
		w.nodes[0].kill()
		w.elect()
		w.nodes[1].role.set(storageclient.Role{Epoch: w.epoch})
		<-time.After(10 * time.Second)
		w.elect()
	})
	scene(t, "a slave that was not polled leaves a silent master", func(w *world) {
		w.silence(0, 1, 2)
		w.nodes[2].role.set(storageclient.Role{Epoch: 2})
		<-time.After(followTime)
		if master := w.nodes[2].parts().syncer.Master(); master != "" {
			w.t.Errorf("it follows %s", master)
		}
	})
}

// returnLate promotes node 1 and starts node 0 after a delay. Node 1 must then lead with the topic New.
func (w *world) returnLate(delay time.Duration) {
	w.t.Helper()
	p := w.nodes[1].parts()
	if p.registry.Snapshot(entry.Topics).Topic("New") != nil {
		w.t.Fatal("node 1 has the topic already")
	}
	w.promote(1, false)
	<-time.After(delay)
	w.nodes[0].start()
	<-time.After(4 * time.Second)
	if _, _, err := p.role.LeadingEpoch(); err != nil || p.registry.Snapshot(entry.Topics).Topic("New") == nil {
		w.t.Errorf("node 1 does not lead with the topic of its peer: %v", err)
	}
}

// TestStartWaitKeepsNewerTables: a new master waits for a peer that may be about to bring newer tables.
func TestStartWaitKeepsNewerTables(t *testing.T) {
	t.Parallel()
	scene(t, "the group starts", func(w *world) {
		w.nodes[1].kill()
		w.nodes[2].kill()
		w.createOnMaster("New")
		w.nodes[0].kill()
		w.nodes[1].start()
		<-time.After(time.Minute) // its storage waits for the others
		w.returnLate(time.Second)
	})
	behind := func(w *world) {
		w.nodes[2].kill()
		w.net.noWatch.Store(true)
		w.net.sever(func(int, int) bool { return true })
		w.createOnMaster("New")
		<-time.After(time.Second)
		w.nodes[0].kill()
		w.net.noWatch.Store(false)
	}
	scene(t, "a peer with newer tables restarts", func(w *world) {
		behind(w)
		w.returnLate(time.Second)
	})
	scene(t, "a dead peer has just come back", func(w *world) {
		behind(w)
		<-time.After(time.Minute)
		w.returnLate(200 * time.Millisecond)
	})
}

// TestSlaveAwaitsThePoll: offsets that are ahead keep their epoch until the new master has adopted them.
func TestSlaveAwaitsThePoll(t *testing.T) {
	t.Parallel()
	scene(t, "the old master follows", func(w *world) {
		w.nodes[1].kill()
		w.nodes[2].kill()
		old := w.nodes[0].parts()
		commit := table.Commit{Topic: "Topic0", Group: "G", Offset: 200}
		if _, err := old.registry.CommitOffsets(w.t.Context(), []table.Commit{commit}, true); err != nil {
			w.t.Fatal(err)
		}
		w.net.deaf[0].Store(true)
		w.nodes[0].role.set(storageclient.Role{Epoch: 2})
		l := epochs.History{w.lineage.Last(), {Epoch: 2, Start: 150, ID: 7}}
		w.nodes[1].role.set(storageclient.Role{IsWritableMaster: true, Epoch: 2, HistoryIfMaster: l})
		w.nodes[1].start()
		<-time.After(5 * time.Second)
		if v := old.registry.Snapshot(entry.ConsumerOffsets).Version(); old.syncer.FollowedEpoch() != 2 || v.Epoch != 1 {
			w.t.Errorf("it follows epoch %d, with offsets at %v", old.syncer.FollowedEpoch(), v)
		}
		w.net.deaf[0].Store(false)
		<-time.After(20 * time.Second)
		if q, _ := old.registry.Offset("Topic0", "G", 0); q.Offset != 150 {
			w.t.Errorf("offset %d after the poll, want 150", q.Offset)
		}
	})
}
