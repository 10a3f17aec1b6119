package coordinator

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/replica"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// withPeer runs f while every peer answers with a snapshot.
func (r *rig) withPeer(snapshot []byte, f func()) { r.withPeerThatHas("inflight", snapshot, f) }

// withPeerThatHas runs f while every peer answers from a folder with one file.
func (r *rig) withPeerThatHas(file string, data []byte, f func()) {
	fsys := memfs.New()
	r.must(durable.WriteFile(fsys, "/"+file, data))
	peer, err := Open(fsys, "/", Options{
		BrokerName: "b", Log: slog.New(slog.DiscardHandler), Confirmer: replica.New(replica.Options{}),
		Role: new(rig), // The peer leads, and has no session yet.
	})
	r.must(err)
	listener, server := bufconn.Listen(1<<16), grpc.NewServer()
	configsyncv1.RegisterCoordinatorServiceServer(server, peer)
	go func() { _ = server.Serve(listener) }()
	defer server.Stop()
	conn, err := grpc.NewClient("passthrough:///peer", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	r.must(err)
	r.peer.Store(conn)
	f()
	r.must(conn.Close())
}

// masterReturns restarts the node as the master of its epoch with one snapshot, beside a peer that has another.
func (r *rig) masterReturns(own, peers []byte) {
	r.stop()
	r.slave, r.silent = false, []string{"peer"}
	r.withPeer(peers, func() { r.restart(own) })
}

// noPieces is the stream of a peer that drops the snapshot.
type noPieces struct{ answer }

func (*noPieces) Send(*configsyncv1.FetchSnapshotResponse) error { return nil }

// lastSnapshot stops the node in order.
func (r *rig) lastSnapshot() []byte {
	r.stop()
	return r.c.snapshotFile.Latest().Data
}

// inBothPlaces runs a test with the master's snapshot at the next coordinator, and with the acting master's there.
func inBothPlaces(t *testing.T, f func(r *rig, lead func(masters, standIns []byte))) {
	t.Run("the master returns", func(t *testing.T) {
		simulate(t, func(r *rig) { f(r, r.masterReturns) })
	})
	t.Run("the stand-in leads", func(t *testing.T) {
		simulate(t, func(r *rig) { f(r, func(masters, standIns []byte) { r.masterReturns(standIns, masters) }) })
	})
}

func TestAStandInThatWasAwayUndoesNothing(t *testing.T) {
	inBothPlaces(t, func(r *rig, lead func(masters, standIns []byte)) {
		r.put("T", 0, 1)
		r.ack(r.expect(&request{}, 0)...)
		old := r.snapshot()
		r.put("T", 0, 4)
		got := r.expect(&request{}, 1, 2, 3, 4)
		r.settle(later, 200*time.Second, got[0])
		r.ack(got[1:]...)
		r.check(r.locks("a"), "the master gives no lock")
		masters := r.lastSnapshot()
		r.loseMaster(old)
		lead(masters, r.lastSnapshot())
		r.check(r.locks("a") && !r.locks("b"), "the master's lock is lost")
		r.expectAfter(200*time.Second-actAfter, &request{}, 1)
	})
}

func TestTheNextCoordinatorJoinsWhatMasterAndStandInHaveDone(t *testing.T) {
	inBothPlaces(t, func(r *rig, lead func(masters, standIns []byte)) {
		r.setGroup(func(*entry.GroupConfig) {})
		r.put("T", 0, 8)
		got := r.expect(&request{MaxMessages: 4, Invisible: seconds(100)}, 0, 1, 2, 3)
		copied := r.snapshot()
		r.ack(got[1])
		masters := r.snapshot() // the master crashes before the slave has this one
		r.loseMaster(copied)
		r.ack(got[2])
		r.settle(later, time.Hour, got[3])
		more := r.expect(&request{MaxMessages: 3}, 4, 5, 6)
		r.ack(more[0], more[2])
		r.settle(later, time.Hour, more[1])
		other := r.expect(&request{Group: "H", MaxMessages: 2, Start: earliest}, 0, 1)
		r.ack(other[1])
		lead(masters, r.lastSnapshot())
		r.ack(r.expect(&request{}, 7)...)
		pass(2 * time.Minute)
		r.expect(&request{}, 0)
		r.ack(other[0])
		r.expect(&request{Group: "H", MaxMessages: 1}, 2)
	})
}

func TestAMasterThatHungJoinsWhatItsStandInHasDone(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 5)
		r.ack(r.expect(&request{MaxMessages: 1}, 0)...)
		masters := r.snapshot()
		r.loseMaster(masters)
		got := r.expect(&request{MaxMessages: 3}, 1, 2, 3)
		r.settle(later, 200*time.Second, got[0])
		r.ack(got[1:]...)
		pass(saveInterval / 2)
		standIns := r.lastSnapshot()
		r.masterReturns(masters, masters)
		pass(time.Minute)
		r.withPeer(standIns, func() {
			req := &configsyncv1.FetchSnapshotRequest{
				BrokerName: "b", Epoch: 1, Wait: true, StoodIn: true,
			}
			r.must(r.c.FetchSnapshot(req, &noPieces{answer{ctx: r.ctx}}))
		})
		r.ack(r.expect(&request{}, 4)...)
		r.expectAfter(140*time.Second-saveInterval/2, &request{}, 1)
	})
}

// The stand-in's offset does not always reach the master, and the member's heartbeats would renew the lease.
func TestALiteBatchThatWasFinishedAtAStandInHoldsNothingUp(t *testing.T) {
	inBothPlaces(t, func(r *rig, lead func(masters, standIns []byte)) {
		r.bind()
		r.subscribe("one", "a")
		r.putLite("a", 1)
		r.expectLite("one", "a0")
		copied := r.snapshot()
		pass(saveInterval)
		masters := r.lastSnapshot()
		r.loseMaster(copied)
		lead(masters, r.lastSnapshot())
		for range 4 {
			r.expectLite("one", "")
			pass(10 * time.Second)
		}
		pass(10 * time.Second)
		r.expectLite("one", "a0")
	})
}

func TestAStandInThatWasAwayUndoesNoReset(t *testing.T) {
	inBothPlaces(t, func(r *rig, lead func(masters, standIns []byte)) {
		r.put("T", 0, 3)
		r.ack(r.expect(&request{}, 0, 1, 2)...)
		r.loseMaster(r.snapshot())
		standIns := r.lastSnapshot()
		r.masterReturns(standIns, standIns)
		r.reset(1)
		lead(r.lastSnapshot(), standIns)
		r.expect(&request{}, 1, 2)
	})
}

func TestASnapshotOfAStandInKeepsItsVersion(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 2)
		r.ack(r.expect(&request{MaxMessages: 1}, 0)...)
		r.snapshot()
		copied := r.c.snapshotFile.Latest()
		r.loseMaster(copied.Data)
		r.ack(r.expect(&request{}, 1)...)
		r.snapshot()
		own := r.c.snapshotFile.Latest()
		r.check(own.Version == copied.Version && own.Compare(copied) > 0, "%d after %d", own.Version, copied.Version)
	})
}

// timedStorage is the rig's storage with store times for queue 0 of topic T.
type timedStorage struct {
	*rig
	times []int64
}

func (s *timedStorage) store(n int) {
	for range n {
		s.times = append(s.times, time.Now().UnixMilli())
	}
	s.put("T", 0, n)
}

func (s *timedStorage) LocalOffsetAtTime(ctx context.Context, topic string, id int32, storeTime int64) (int64, error) {
	return s.OffsetAtTime(ctx, topic, id, storeTime)
}

func (s *timedStorage) OffsetAtTime(_ context.Context, _ string, _ int32, storeTime int64) (offset int64, _ error) {
	for offset < int64(len(s.times)) && s.times[offset] < storeTime {
		offset++
	}
	return offset, nil
}

// missMessages has an acting master with ten old messages, and so many after its last snapshot from the master. Its
// group G starts at the latest message.
func (r *rig) missMessages(count int) *timedStorage {
	r.stop()
	s := &timedStorage{rig: r}
	r.storage, r.silent = s, []string{"peer"}
	r.start()
	r.setGroup(func(g *entry.GroupConfig) { g.Attributes = map[string]string{"consume.from": "latest"} })
	pass(time.Minute)
	s.store(10)
	copied := r.snapshot()
	s.store(count)
	r.loseMaster(copied)
	return s
}

func TestANewGroupAtAStandInGetsNoOldMessage(t *testing.T) {
	simulate(t, func(r *rig) {
		s := r.missMessages(0)
		r.expect(&request{})
		r.expect(&request{Group: "H", Start: latest})
		r.regainMaster()
		s.store(1)
		r.expect(&request{}, 10)
		r.expect(&request{Group: "H", Start: latest}, 10)
	})
}

func TestANewGroupAtAStandInGetsWhatItMayHaveStartedBefore(t *testing.T) {
	simulate(t, func(r *rig) {
		r.missMessages(2)
		r.expect(&request{}, 10, 11)
	})
}

func TestANewGroupOfPullersAtAStandIn(t *testing.T) {
	for missed, want := range []configsyncv1.Verdict{stay, move} {
		simulate(t, func(r *rig) {
			r.missMessages(missed)
			at := r.position(0, nil)
			r.check(at.Offset == nil && !at.GetStarted() && !at.GetBeginsAtFirst(), "a new group: %v", at)
			r.check(at.GetInsteadOfEnd() == int64(10*missed), "instead of the end: %v", at)
			end := int64(10 + missed)
			r.verdict(want, &report{Committed: end, Next: end, Chosen: true, Start: &configsyncv1.GroupStart{}})
			r.check(r.offset("G") == 10, "the group starts at %d", r.offset("G"))
		})
	}
}

func TestAStandInThatWasAwayGuessesNoSettings(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 1)
		r.loseMaster(r.snapshot())
		_, err := r.tryLease(r.ctx(), &request{})
		r.check(errors.Is(err, errUnknownGroup), "a group that it does not know: %v", err)
		r.expect(&request{Group: "H", Start: earliest}, 0)

		r.stop()
		r.masterLost = time.Now()
		r.loseMaster(r.lastSnapshot())
		r.expect(&request{}, 0)
	})
}

func TestAGroupThatAStandInDoesNotKnow(t *testing.T) {
	simulate(t, func(r *rig) {
		r.put("T", 0, 10)
		r.retain(5) // by the default rule, a new group starts at the end
		r.stop()
		r.masterLost = time.Now()
		r.loseMaster(r.lastSnapshot())
		_, err := r.tryLease(r.ctx(), &request{})
		r.check(errors.Is(err, errUnknownGroup), "a sharing member: %v", err)
		at := r.position(0, nil)
		r.check(!at.GetBeginsAtFirst() && at.GetStartNeedsMaster(), "a puller need not wait: %v", at)

		r.stop()
		r.masterLost = time.Time{}
		r.loseMaster(r.lastSnapshot())
		at = r.position(0, nil)
		r.check(at.GetStartNeedsMaster(), "a puller at a slave that was away need not wait: %v", at)
		r.check(at.GetBeginsAtFirst() && at.GetFirstOffset() == 5, "a puller skips: %v", at)

		r.commit(7)
		r.check(!r.position(1, nil).GetStartNeedsMaster(), "a group that has started waits in its other queues")
	})
}

func TestANodeWithoutASnapshotSendsNone(t *testing.T) {
	simulate(t, func(r *rig) {
		r.stop()
		r.slave = true
		r.restart(nil)
		req := &configsyncv1.FetchSnapshotRequest{BrokerName: "b", Version: -1}
		r.check(r.c.snapshotFile.Latest().Data == nil, "the node has a snapshot")
		r.must(r.c.FetchSnapshot(req, idleStream{ctx: r.ctx()})) // this stream cannot send
	})
}

func TestACoordinatorIsEstablishedWhenAPeerHasItsSnapshot(t *testing.T) {
	simulate(t, func(r *rig) {
		r.check(r.c.IsReadyForHandover(), "a coordinator without peers waits for one")
		r.silent = []string{"peer"}
		r.handOver(0)
		r.check(!r.c.IsReadyForHandover(), "the coordinator is established although no peer has its snapshot")
		own := r.c.snapshotFile.Latest()
		req := &configsyncv1.FetchSnapshotRequest{
			BrokerName: "b", Epoch: own.Epoch(), Version: own.Version,
		}
		r.must(r.c.FetchSnapshot(req, idleStream{ctx: r.ctx()}))
		r.check(r.c.IsReadyForHandover(), "the coordinator is not established although a peer has its snapshot")
	})
}
