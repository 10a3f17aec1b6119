package events

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/types/known/timestamppb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/mastership"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

const (
	election = storagev1.EventKind_EVENT_KIND_ELECTION
	behind   = storagev1.EventKind_EVENT_KIND_SLAVE_BEHIND
)

// recordAt records an event whose epoch is the second of its time.
func recordAt(j *Journal, kind storagev1.EventKind, second int) {
	j.record(time.Unix(int64(second), 0), &storagev1.Event{Kind: kind, Epoch: int64(second)})
}

func epochsOf(events []*storagev1.Event) (numbers []int64) {
	for _, e := range events {
		numbers = append(numbers, e.GetEpoch())
	}
	return numbers
}

func TestAFlappingSlaveDisplacesNoElection(t *testing.T) {
	j := NewJournal("a")
	for i := range maxMajor + 5 {
		recordAt(j, election, i)
	}
	for i := range 3 * maxMinor {
		recordAt(j, behind, 2*maxMajor+i)
	}
	kept := epochsOf(j.List(&storagev1.ListEventsRequest{Kinds: []storagev1.EventKind{election}}))
	if len(kept) != maxMajor || kept[0] != maxMajor+4 || kept[maxMajor-1] != 5 {
		t.Errorf("%d elections are kept, from %d back to %d", len(kept), kept[0], kept[len(kept)-1])
	}
	all := j.List(nil)
	if len(all) != maxMajor+maxMinor {
		t.Errorf("%d events are kept", len(all))
	}
	// Otherwise two full journals would send each other the same events for ever.
	j.takeChanges()
	j.add(all...)
	if recordAt(j, election, 1); j.takeChanges() {
		t.Error("an event that is known, or older than all others, counts as new")
	}
}

func TestListChoosesEvents(t *testing.T) {
	j := NewJournal("a")
	for _, second := range []int{3, 1, 5} {
		recordAt(j, election, second)
		recordAt(j, behind, second+1)
	}
	at := func(second int64) *timestamppb.Timestamp { return &timestamppb.Timestamp{Seconds: second} }
	for req, want := range map[*storagev1.ListEventsRequest][]int64{
		{}:                           {6, 5, 4, 3, 2, 1},
		{Since: at(2), Until: at(4)}: {4, 3, 2},
		{Since: at(7)}:               nil,
		{Kinds: []storagev1.EventKind{election}, MaxEvents: 2}: {5, 3},
		{BeforeId: j.List(nil)[1].GetId(), MaxEvents: 3}:       {4, 3, 2},
	} {
		if got := epochsOf(j.List(req)); !slices.Equal(got, want) {
			t.Errorf("%v: got %v, want %v", req, got, want)
		}
	}
}

func TestAnElectionShowsTheLargestTruncationThatItHasCaused(t *testing.T) {
	j, key := NewJournal("a"), epochs.Key{Number: 2, ID: 22}
	j.RecordChange(mastership.MasterChange{Kind: mastership.ByElection, Epoch: key, At: time.Unix(1, 0)})
	for _, truncation := range []mastership.Truncation{
		{Cause: mastership.CauseDiverged, Epoch: key, Bytes: 300},
		{Cause: mastership.CauseDiverged, Epoch: key, Bytes: 100},
		{Cause: mastership.CauseDiverged, Epoch: epochs.Key{Number: 2, ID: 23}, Bytes: 700},
		{Cause: "LOG_RESET", Epoch: key, Bytes: 900},
	} {
		j.RecordTruncation(truncation)
	}
	got := j.List(&storagev1.ListEventsRequest{Until: &timestamppb.Timestamp{Seconds: 1}})
	if len(got) != 1 || got[0].GetTruncatedBytes() != 300 || got[0].GetPause() != nil {
		t.Errorf("got %v, want 300 truncated bytes and no pause", got)
	}
}

func TestChangeKindsMatchTheirEvents(t *testing.T) {
	for kind, want := range map[mastership.ChangeKind]string{
		mastership.ByElection: "ELECTION", mastership.ByHandover: "HANDOVER", mastership.ByPromotion: "PROMOTION",
		mastership.BySiteSwitch: "SITE_SWITCH", mastership.ByStart: "START",
	} {
		e := &storagev1.Event{Kind: storagev1.EventKind(kind)}
		if e.GetKind().String() != "EVENT_KIND_"+want || !isChange(e) {
			t.Errorf("%s becomes %v", want, e.GetKind())
		}
	}
}

// A letter is a look at a master that writes 10 bytes a second. Its slave is in sync (s), has not caught up yet (c),
// is disconnected (d), or acknowledges nothing more (f). In upper case, the master also confirms no sends.
func TestWatcherRecordsWhatLasts(t *testing.T) {
	for looks, want := range map[string][]string{
		"ddccss":  {"4 SLAVE_IN_SYNC  0s"},
		"sDsdSs":  {"0 SLAVE_IN_SYNC  0s"},
		"sddcss":  {"0 SLAVE_IN_SYNC  0s", "1 SLAVE_BEHIND DISCONNECTED 0s", "4 SLAVE_IN_SYNC  3s"},
		"sfffs":   {"0 SLAVE_IN_SYNC  0s"},
		"sfffffs": {"0 SLAVE_IN_SYNC  0s", "4 SLAVE_BEHIND LAGGING 0s", "6 SLAVE_IN_SYNC  2s"},
		"cDDDc":   {"1 SENDS_STOPPED DISK_FULL 0s", "4 SENDS_RESUMED DISK_FULL 3s"},
	} {
		j := NewJournal("a")
		w, slave := NewWatcher(j), replication.SlaveStatus{Address: "b"}
		for i, letter := range looks {
			l := Look{At: time.Unix(int64(i), 0), End: int64(10 * i)}
			if letter < 'a' {
				l.Obstacle, letter = "DISK_FULL", letter+'a'-'A'
			}
			slave.State = map[rune]replication.LinkState{
				's': replication.LinkInSync, 'f': replication.LinkInSync,
				'c': replication.LinkCatchingUp, 'd': replication.LinkDisconnected,
			}[letter]
			if letter == 's' {
				slave.Acked = l.End
			}
			slave.LagBytes = l.End - slave.Acked
			l.Slaves = []replication.SlaveStatus{slave}
			w.Observe(l)
		}
		var got []string
		for _, e := range slices.Backward(j.List(nil)) {
			got = append(got, fmt.Sprintf("%d %s %s %v", e.GetTime().GetSeconds(), e.GetKind().String()[len("EVENT_KIND_"):],
				e.GetCause(), e.GetPause().AsDuration()+e.GetTimeBehind().AsDuration()))
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", looks, got, want)
		}
	}
}

// follower is the server's end of a call of FollowEvents.
type follower struct {
	grpc.ServerStream

	ctx    context.Context //nolint:containedctx // A stream has one.
	epochs []int64
	cursor *storagev1.EventCursor
}

func (f *follower) Context() context.Context { return f.ctx }

func (f *follower) Send(resp *storagev1.FollowEventsResponse) error {
	f.epochs, f.cursor = append(f.epochs, epochsOf(resp.GetEvents())...), resp.GetCursor()
	return nil
}

func TestAFollowerGetsEachEventOfAProcessOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := &Service{Journal: NewJournal("a"), CheckGroup: func(string, string) error { return nil }}
		follow := func(cursor *storagev1.EventCursor, meanwhile func(), want ...int64) *storagev1.EventCursor {
			t.Helper()
			ctx, cancel := context.WithCancel(t.Context())
			f := &follower{ctx: ctx}
			go s.FollowEvents(&storagev1.FollowEventsRequest{Cursor: cursor}, f)
			synctest.Wait()
			meanwhile()
			synctest.Wait()
			if cancel(); !slices.Equal(f.epochs, want) {
				t.Errorf("got %v, want %v", f.epochs, want)
			}
			return f.cursor
		}
		recordAt(s.Journal, behind, 5)
		cursor := follow(nil, func() { recordAt(s.Journal, election, 7) }, 5, 7)
		recordAt(s.Journal, election, 3) // An old event can arrive late, from a node that was away.
		cursor = follow(cursor, func() {}, 3)
		s.Journal = NewJournal("a")
		follow(cursor, func() { recordAt(s.Journal, election, 9) }, 9)

		s.CheckGroup = func(string, string) error { return mastership.ErrWrongCluster }
		if err := s.FollowEvents(nil, &follower{}); !errors.Is(err, mastership.ErrWrongCluster) {
			t.Errorf("a node of another broker group gets %v", err)
		}
	})
}
