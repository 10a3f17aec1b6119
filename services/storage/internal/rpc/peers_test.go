package rpc_test

import (
	"context"
	"errors"
	"io"
	"net"
	"reflect"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/rpc"
)

// TestPeersLoseNothing sends every message of the conversation between storages over a wire, with every field set.
func TestPeersLoseNothing(t *testing.T) {
	list := epochs.History{{Epoch: 1, Start: 0, ID: 11}, {Epoch: 3, Start: 500, ID: 1 << 63}}
	site := epoch.SiteReport{
		Site: epoch.Site{Generation: 1, Elsewhere: true, Joined: true}, Address: "s:1", LogID: 2, ToOtherSite: true,
		CopyObstacle: "O", HasArchive: true, SwitchEpochID: 3, SwitchEnd: 4,
	}
	stamps := epoch.StampNote{LogID: 1, Own: 2, Seen: map[int64]int64{-3: 4}, Diverged: true, DivergedAt: 6, Checked: 5}
	l := &fakeLineage{
		state: epoch.PeerState{
			NodeID: 2, Epochs: list, Promised: epochs.Key{Number: 4, ID: 9}, End: 1000, First: 100, Complete: true,
			GavePromise: true, WritableMaster: true, HAAddress: "h:1", FileSize: 4096, LacksHistory: true,
			DurableEnd: 1100, RequiredSlaves: 2, GroupAcks: epoch.RequiredAcks{Min: 1, Max: 2, WitnessRecordID: 8},
			CallerUnlisted: true, UnlistedMasterAddr: "r:1", PromotionSurvivors: []int64{1, 2},
			ProcessID: 5, WitnessProcessID: 6, ClockMillis: 7, Site: site, ListsNoPeers: true,
			Stamps: stamps, VouchedEpoch: 3,
			Ballot: epoch.Ballot{
				HasFailover: true, Members: []int64{1, 2}, MembersAgreed: true, GrantsVote: true, FollowsCaller: true, CannotServeReason: "C", Priority: 3,
				CandidateEpoch: 5, TakeoverObstacle: "O", ConfigSync: epoch.SyncSteady,
				Tables:       epoch.TablesDigest{Checksum: 6, ChangeCount: 7},
				TablesBehind: true, ConfirmsAlone: true, SlowestSave: 8,
			},
		},
		answer: epoch.FollowAnswer{
			Action: epoch.ActionTruncate, Offset: 7, Reason: "R", Remedy: "do", Epochs: list, FileSize: 4096, FrameSize: 32768,
			LinkToken: [16]byte{1, 2}, HAAddress: "h:1", ReadableEnd: 5, End: 9, FirstOffset: 1, WritableMaster: true, PathToMaster: []int64{0, 3},
			GroupAcks: epoch.RequiredAcks{Min: 1, Max: 2, WitnessRecordID: 8}, EpochHasMajority: true,
			RequiresTLS: true, SyncMaster: true,
		},
	}
	promise := epoch.PromiseRequest{
		Cluster: "c", BrokerName: "b", NodeID: 1, Epoch: epochs.Key{Number: 4, ID: 9}, RequiredSlaves: 2,
		IsElection: true, HighestEpoch: 3, WasMaster: true, WritableMaster: true, Members: []int64{1, 2},
		FirstEpoch: list[0], Stopping: true, Stamps: stamps,
		MasterClaim: epoch.MasterClaim{Address: "a:1", Epoch: epochs.Key{Number: 3, ID: 8}, ConfirmsPuts: true},
		ProcessID:   5, Address: "a:1", SourceIP: "127.0.0.1", Site: site,
	}
	follow := epoch.FollowRequest{
		Cluster: "c", BrokerName: "b", NodeID: 1, Address: "a:1", Epochs: list, Promised: epochs.Key{Number: 4, ID: 9}, End: 10,
		First: 2, FileSize: 4096, TailChecksum: 77, TailSize: 8, MaxFrame: 9, AcksAfterFlush: true, DownstreamIDs: []int64{1, 5}, EqualUpTo: -1,
		ProcessID: 5, SourceIP: "127.0.0.1", SupportsTLS: true,
	}
	full := promise
	full.ToOtherSite, full.IdentifyOnly, full.MustSaveTableVersion = true, true, true // These choose the kind of call.
	for _, v := range []any{l.state, l.state.Ballot, l.answer, full, follow, site, stamps} {
		for rv, i := reflect.ValueOf(v), 0; i < rv.NumField(); i++ {
			if rv.Field(i).IsZero() {
				t.Fatalf("%T.%s is not set, so its loss would not be seen", v, rv.Type().Field(i).Name)
			}
		}
	}
	p := dialPeers(t, l)
	state, err := p.Promise(t.Context(), "x", promise)
	if err != nil || !reflect.DeepEqual(state, l.state) || !reflect.DeepEqual(l.promise, promise) {
		t.Errorf("promise: %+v, %+v, %v", l.promise, state, err)
	}
	s, err := p.Follow(t.Context(), "x", follow)
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	answer, err := s.Recv()
	if err != nil || !reflect.DeepEqual(answer, l.answer) || !reflect.DeepEqual(l.follow, follow) {
		t.Errorf("follow: %+v, %+v, %v", l.follow, answer, err)
	}
	if _, err := s.Recv(); !errors.Is(err, io.EOF) {
		t.Errorf("the end of the link: %v", err)
	}
	if n, err := p.TakeOver(t.Context(), "x", epoch.DrainRequest{Epoch: promise.Epoch}); err != nil || n != 5 {
		t.Errorf("take over: %d, %v", n, err)
	}
	sums, to, err := p.RangeChecksum(t.Context(), "x", 1, 2, 3)
	if err != nil || to != 2 || !reflect.DeepEqual(sums, []uint32{1, 2, 3}) {
		t.Errorf("checksums: %v %d %v", sums, to, err)
	}
}

func dialPeers(t *testing.T, l rpc.PeerHandler) *rpc.Peers {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	srv := grpc.NewServer()
	storagev1.RegisterReplicationServiceServer(srv, &rpc.Replication{Handler: l})
	ended := make(chan error, 1)
	go func() { ended <- srv.Serve(ln) }()
	p := rpc.NewPeers(nil, func(string) (*grpc.ClientConn, error) {
		return grpc.NewClient(ln.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	})
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
		srv.Stop()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return p
}

func (*fakeLineage) OnTakeOver(_ context.Context, r epoch.DrainRequest) (int64, error) {
	return r.Epoch.Number + 1, nil
}

// countedNotes count the notes that they are given.
type countedNotes struct {
	rpc.CommittedVersions

	learned int
}

func (n *countedNotes) AdoptVersions(*storagev1.TablesNote)          { n.learned++ }
func (*countedNotes) LatestCommittedVersions() *storagev1.TablesNote { return nil }

func TestTheTablesOfAPassiveSiteAreNotNoted(t *testing.T) {
	for passive, want := range map[bool]int{false: 1, true: 0} {
		site := epoch.SiteReport{Site: epoch.Site{Elsewhere: passive}, Address: "x", ToOtherSite: true}
		p, notes := dialPeers(t, &fakeLineage{state: epoch.PeerState{Site: site}}), &countedNotes{}
		p.Versions = notes
		if _, err := p.Promise(t.Context(), "x", epoch.PromiseRequest{ToOtherSite: true}); err != nil ||
			notes.learned != want {
			t.Errorf("passive: %t, and %d notes were taken: %v", passive, notes.learned, err)
		}
	}
}
