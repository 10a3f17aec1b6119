package lite

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/packed"
)

var clientIDs, liteTopics = []string{"a", "b", "c"}, []string{"x", "y"}

// server is the coordinator of an exclusive group, with its snapshot.
type server struct {
	*Group
	t        *testing.T
	random   *rand.Rand
	now      int64
	snapshot []byte
}

func newServer(t *testing.T, seed uint64) *server {
	s := &server{t: t, random: rand.New(rand.NewPCG(seed, 0))}
	s.restart(SnapshotOrigin{})
	return s
}

var afterCrash = SnapshotOrigin{WriterCrashed: true, WasSoleCoordinator: true}

func (s *server) save() { s.snapshot = s.AppendRows(s.snapshot, false) }

func (s *server) restart(origin SnapshotOrigin) {
	var saved SavedGroups
	r := packed.NewReader(s.snapshot, false)
	if saved.Read(r, func(string) bool { return false }); r.Err() != nil {
		s.t.Fatal(r.Err())
	}
	s.now, s.snapshot = 1, nil
	s.Group = NewGroup(Options{
		GroupName: "g", SnapshotOrigin: origin, TotalSubscriptions: new(atomic.Int64),
		NewIncarnationID: s.random.Uint32,
		EverHadMessages:  func(string) bool { return true },
	})
	s.Configure(rocketmq.LiteGroup{Exclusive: true, Quota: 100})
	s.Resume(&saved, s.now)
	s.save()
}

func (s *server) apply(id string, c SubscriptionChange) {
	s.now++
	m := s.Join(id, s.now)
	if _, err := s.BeginChange(m, c, s.now); err != nil {
		s.t.Fatal(err)
	}
	s.FinishChange(m, c, s.now)
}

func (s *server) pass(ms int64) {
	s.now += ms
	s.ExpireMembersAndLosses(s.now)
}

// states returns the states of all clients in the lite topic x.
func (s *server) states() (all []SubscriptionState) {
	for _, id := range clientIDs {
		all = append(all, s.SubscriptionState(s.FindMember(id), "x"))
	}
	return all
}

func (s *server) expect(want ...SubscriptionState) {
	s.t.Helper()
	if got := s.states()[:len(want)]; !slices.Equal(got, want) {
		s.t.Fatalf("the states are %v, want %v", got, want)
	}
}

func pick[T any](r *rand.Rand, from ...T) T { return from[r.IntN(len(from))] }

// play makes an event of the table happen, and reports whether it is a call of the member.
func (s *server) play(event, id string) (isCall bool) {
	x, ages := liteTopics[:1], map[string]int64{"x": s.random.Int64N(10)}
	switch event {
	case "subscribe":
		s.apply(id, SubscriptionChange{Add: x, ProxyCopyID: 1})
	case "unsubscribe":
		s.apply(id, SubscriptionChange{Remove: x, ProxyCopyID: 1})
	case "list":
		s.apply(id,
			SubscriptionChange{Source: ClientList, Add: pick(s.random, x, x, nil), ReplacesAll: true, ProxyCopyID: 1})
	case "copy":
		s.apply(id,
			SubscriptionChange{Source: ProxyCopy, Add: pick(s.random, x, x, nil), ReplacesAll: true, ProxyCopyID: 1})
	case "backlog":
		s.apply(id, pick(s.random, SubscriptionChange{Source: ProxyCopy, Add: x, LateChangeAges: ages},
			SubscriptionChange{Source: ProxyCopy, Remove: x, LateChangeAges: ages}))
	case "leave":
		s.Leave(s.Join(id, s.now))
	case "time":
		s.pass(s.random.Int64N(MemberTimeout))
		return false
	default:
		s.save()
		s.restart(SnapshotOrigin{WriterCrashed: true, WasSoleCoordinator: true, MayLackChanges: event == "restore"})
		return false
	}
	return true
}

func documentedTransitions(t *testing.T) map[string]bool {
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	_, rows, _ := strings.Cut(string(doc), " when\n")
	rows, _, _ = strings.Cut(rows, "//\n")
	all := map[string]bool{}
	for row := range strings.Lines(rows) {
		cells := strings.Fields(strings.ReplaceAll(row, ", ", ","))
		for from := range strings.SplitSeq(cells[1], ",") {
			all[from+" "+cells[2]+" "+cells[3]] = true
		}
	}
	return all
}

func TestTheTableHasExactlyTheTransitionsThatOccur(t *testing.T) {
	s, occurred := newServer(t, 1), map[string]bool{}
	for range 100_000 {
		id, before := pick(s.random, clientIDs...), s.states()
		event := pick(s.random,
			"subscribe", "unsubscribe", "list", "list", "copy", "backlog", "leave", "time", "time", "failover", "restore")
		isCall := s.play(event, id)
		for i, after := range s.states() {
			seenAs := event
			if isCall && clientIDs[i] != id {
				seenAs = "other"
			}
			if after != before[i] {
				occurred[fmt.Sprintf("%v %s %v", before[i], seenAs, after)] = true
			}
		}
	}
	documented := documentedTransitions(t)
	for transition := range occurred {
		if !documented[transition] {
			t.Errorf("the table lacks %q", transition)
		}
	}
	for transition := range documented {
		if !occurred[transition] {
			t.Errorf("%q never occurs", transition)
		}
	}
}

func TestMissedTakeoversCountInTheOrderInWhichTheyWereMade(t *testing.T) {
	ages := map[string]int64{"a": 1000, "b": 2000}
	for _, order := range [][]string{{"a", "b"}, {"b", "a"}} {
		s := newServer(t, 1)
		s.play("subscribe", "a")
		s.play("failover", "")
		for _, id := range order {
			s.apply(id,
				SubscriptionChange{
					Source: ProxyCopy, Add: []string{"x"}, LateChangeAges: map[string]int64{"x": ages[id]},
				})
		}
		s.expect(Holding, Lost)
	}
}

func TestABacklogUndoesNoLaterChangeAtAnotherProxy(t *testing.T) {
	s, x, ages := newServer(t, 1), []string{"x"}, map[string]int64{"x": 1000}
	s.play("subscribe", "a")
	s.apply("a", SubscriptionChange{Source: ProxyCopy, Remove: x, LateChangeAges: ages, ProxyCopyID: 2})
	s.expect(Holding)
	s.play("unsubscribe", "a")
	s.apply("a", SubscriptionChange{Source: ProxyCopy, Add: x, LateChangeAges: ages, ProxyCopyID: 2})
	s.expect(Absent)
}

func TestAChangingMemberOfRelease5LosesItsLiteTopicsInACrash(t *testing.T) {
	for mark, want := range map[string]SubscriptionState{"\x010": Absent, "\x02a0": Absent, "\x0200": Holding, "\x030a0": Holding} {
		s := newServer(t, 1)
		s.snapshot = []byte("\x00\x01g\x01\x00\x02\x01a\x03\x01x\x05" + mark)
		s.restart(afterCrash)
		s.expect(want)
	}
}

func FuzzRows(f *testing.F) {
	f.Add([]byte("\x00\x01g\x01\x00\x02\x01a\x03\x01x\x05\x0200\x02\x01b\x08\x01x"))
	f.Fuzz(func(t *testing.T, rows []byte) {
		r := packed.NewReader(rows, false)
		if new(SavedGroups).Read(r, func(string) bool { return false }); r.Err() != nil {
			return
		}
		s := newServer(t, 1)
		s.snapshot = rows
		s.restart(afterCrash)
		want := s.states()
		s.restart(afterCrash)
		s.expect(want...)
	})
}
