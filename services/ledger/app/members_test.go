package app

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// withSpares starts a group of three, and n empty nodes without peers.
func withSpares(t *testing.T, n int) (all []*testNode, founders *ledger.Client) {
	t.Helper()
	return withSteadySpares(t, n, quick)
}

// withSteadySpares is withSpares for tests that keep their leader: a busy machine does not make a member look silent.
func withSteadySpares(t *testing.T, n int, change ...func(*Config)) (all []*testNode, founders *ledger.Client) {
	t.Helper()
	all = newGroup(t, 3+n, append(change, func(c *Config) { c.LeadershipTransferWaitTimeout = time.Second })...)
	for i, s := range all {
		s.cfg.Peers = s.cfg.Peers[:3]
		if i >= 3 {
			s.cfg.Peers = nil
			s.start()
		}
	}
	startAll(all[:3])
	newClient(t).put(all[:3], "first")
	return all, goClient(t, all[:3]...)
}

// tryChange orders a change of a node that is based on the present members.
func tryChange(c *ledger.Client, kind ledgerv1.ChangeKind, s *testNode) (*ledger.Changed, error) {
	list, err := c.Members(s.t.Context())
	if err != nil {
		return nil, err
	}
	ch := &ledger.Change{Kind: kind, Id: s.cfg.SelfID, MembersIndex: list.GetMembersIndex()}
	if kind == ledger.AddMember || kind == ledger.UpdateMember {
		ch.Address = s.cfg.Listen
	}
	return c.ChangeMembers(s.t.Context(), ch)
}

// change makes a change, as soon as members have caught up and answer.
func change(c *ledger.Client, kind ledgerv1.ChangeKind, s *testNode) (done *ledger.Changed) {
	s.t.Helper()
	poll(s.t, fmt.Sprint(kind, " of ", s.cfg.SelfID), func(context.Context) (err error) {
		done, err = tryChange(c, kind, s)
		if r := reason(err); err != nil && r != "MEMBER_BEHIND" && r != "NO_MAJORITY" && r != "MEMBER_UNREACHABLE" {
			s.t.Fatalf("%v of %s: %v", kind, s.cfg.SelfID, err)
		}
		return err
	})
	return done
}

func (s *testNode) awaitMembers(index int64) *ledgerv1.StatusResponse {
	s.t.Helper()
	return s.await(fmt.Sprint("the members of entry ", index), func(st *ledgerv1.StatusResponse) bool {
		return st.GetMembersIndex() == index && st.GetCommittedIndex() >= index && st.GetVoter()
	})
}

// TestAllMembersAreReplaced under writers and a tail whose clients know only the founders. The leader is among those
// that are removed. No append fails, and each is read once.
func TestAllMembersAreReplaced(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	all, admin := withSpares(t, 3)
	writing, stop := context.WithCancel(t.Context())
	var writers sync.WaitGroup
	defer writers.Wait()
	defer stop()
	var written, read atomic.Int64
	for range 2 {
		appender := goClient(t, all[:3]...).Appender(ledger.AppenderOptions{})
		writers.Go(func() {
			for tick := time.Tick(5 * time.Millisecond); writing.Err() == nil; <-tick {
				if _, err := appender.Append(t.Context(), []byte("x")); err != nil {
					t.Error(err)
					return
				}
				written.Add(1)
			}
		})
	}
	reader, tailEnded, end := goClient(t, all[:3]...), make(chan error, 1), errors.New("the last entry")
	go func() {
		tailEnded <- reader.Tail(t.Context(), ledger.TailOptions{}, func(e *ledger.Entry) error {
			switch string(e.GetBody()) {
			case "x":
				read.Add(1)
			case "end":
				return end
			}
			return nil
		})
	}()
	for _, s := range all[3:] {
		change(admin, ledger.AddMember, s)
	}
	for i, old := range all[:3] {
		change(admin, ledger.PromoteMember, all[3+i])
		change(admin, ledger.RemoveMember, old)
		if i > 0 { // the first one goes on running
			old.end()
		}
	}
	all[0].await("its removal", func(st *ledgerv1.StatusResponse) bool { return strings.Contains(st.GetReason(), "was removed") })
	_, err := all[0].ledger().GetBounds(t.Context(), &ledgerv1.GetBoundsRequest{Consistency: ledger.Local})
	wantReason(t, "a read at a removed node", err, "MEMBER_REMOVED")
	stop()
	writers.Wait()
	newClient(t).put(all[3:], "end")
	if err := <-tailEnded; !errors.Is(err, end) || read.Load() != written.Load() {
		t.Errorf("%d of %d entries were read: %v", read.Load(), written.Load(), err)
	}
}

// TestMembersOutliveTheirEntry: after a purge and a loss of power all know the members, whatever `peers` says. An added
// node that is wiped gets its vote back, and a founder that has missed it all follows a leader that it does not know.
func TestMembersOutliveTheirEntry(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	all, admin := withSpares(t, 2)
	all[2].end()
	change(admin, ledger.AddMember, all[3])
	change(admin, ledger.AddMember, all[4])
	change(admin, ledger.PromoteMember, all[3])
	change(admin, ledger.PromoteMember, all[4])
	index := change(admin, ledger.RemoveMember, all[0]).GetMembersIndex()
	all[0].end()
	if _, err := admin.Purge(t.Context(), index+1); err != nil {
		t.Fatal(err)
	}
	for _, s := range running(all) {
		s.awaitFirst(index + 1)
	}
	all[1].cfg.Peers = nil
	for _, s := range running(all) {
		s.crash()
		if st := s.start().status(); st.GetMembersIndex() != index || len(st.GetMembers()) != 4 {
			t.Errorf("%v", st)
		}
	}
	poll(t, "n3 as the leader", func(ctx context.Context) error { _, err := admin.Transfer(ctx, "n3"); return err })
	all[2].start().awaitMembers(index)
	key := all[4].status().GetKey()
	startEmpty(all[4])
	if st := all[4].awaitMembers(index); st.GetKey() != key || key == 0 {
		t.Errorf("key %d, was %d", st.GetKey(), key)
	}

	for _, s := range all[1:] { // and a recovery forgets them
		s.end()
	}
	last := newClient(t).put([]*testNode{all[3].recover("-use-peers").start()}, "alone").GetIndex()
	if st := all[3].awaitCommit(last); len(st.GetMembers()) != 1 || st.GetMembersIndex() != 0 {
		t.Errorf("%v", st)
	}
}

// TestGrowFromOneAndReuseAnId: a node that replays the removal of its namesake goes on, and a member moves.
func TestGrowFromOneAndReuseAnId(t *testing.T) {
	t.Parallel()
	all := newGroup(t, 2, quick, func(c *Config) { c.Peers = nil })
	all[0].bootstrap().start()
	admin := goClient(t, all...)
	change(admin, ledger.AddMember, all[1].start())
	if done := change(admin, ledger.PromoteMember, all[1]); !strings.Contains(done.GetWarning(), "two voters") {
		t.Errorf("%v", done)
	}
	change(admin, ledger.RemoveMember, all[0])
	_, err := tryChange(admin, ledger.AddMember, all[0])
	wantReason(t, "a removed node with its folder", err, "NOT_EMPTY")
	_, err = tryChange(admin, ledger.RemoveMember, all[1])
	wantReason(t, "the last voter", err, "NO_MAJORITY")
	startEmpty(all[0])
	all[0].awaitMembers(change(admin, ledger.AddMember, all[0]).GetMembersIndex())

	all[0].end()
	all[0].cfg.Listen = newGroup(t, 1)[0].cfg.Listen
	all[0].start()
	change(admin, ledger.UpdateMember, all[0])
	last := newClient(t).put(all, "x").GetIndex()
	if got := all[0].bodies(last); !slices.Equal(got, []string{"x"}) {
		t.Errorf("%v", got)
	}
}

func TestChangesThatAreRefused(t *testing.T) {
	t.Parallel()
	all, admin := withSpares(t, 1)
	otherGroup := newGroup(t, 1, func(c *Config) { c.Group, c.SelfID, c.Peers = "other", "n9", nil })[0].start()
	small := newGroup(t, 1, func(c *Config) { c.SelfID, c.Peers, c.MappedFileSizeForEntryData = "n8", nil, 64<<10 })[0].start()
	emptyN1 := newGroup(t, 1, func(c *Config) { c.SelfID, c.Peers = "n1", nil })[0].start()
	spare, unused := all[3].cfg.Listen, newGroup(t, 1)[0].cfg.Listen
	poll(t, "all members", func(ctx context.Context) error {
		list, err := admin.Members(ctx)
		if err == nil && slices.ContainsFunc(list.GetMembers(), func(p *ledgerv1.MemberProgress) bool { return !p.GetAnswers() }) {
			err = fmt.Errorf("%v", list)
		}
		return err
	})
	for _, tc := range []struct {
		want   string
		change *ledger.Change
	}{
		{"INVALID_FIELD", &ledger.Change{Id: "n3", Address: spare}},
		{"INVALID_FIELD", &ledger.Change{Kind: ledger.AddMember, Id: "n-3", Address: spare}},
		{"INVALID_FIELD", &ledger.Change{Kind: ledger.AddMember, Id: "n3", Address: "nowhere"}},
		{"INVALID_FIELD", &ledger.Change{Kind: ledger.AddMember, Id: "n3", Address: "0.0.0.0:1"}},
		{"ID_IN_USE", &ledger.Change{Kind: ledger.AddMember, Id: "n1", Address: spare}},
		{"ADDRESS_IN_USE", &ledger.Change{Kind: ledger.AddMember, Id: "n3", Address: all[1].cfg.Listen}},
		{"WRONG_MEMBER", &ledger.Change{Kind: ledger.AddMember, Id: "n4", Address: spare}},
		{"WRONG_MEMBER", &ledger.Change{Kind: ledger.AddMember, Id: "n9", Address: otherGroup.cfg.Listen}},
		{"WRONG_MEMBER", &ledger.Change{Kind: ledger.UpdateMember, Id: "n1", Address: emptyN1.cfg.Listen}},
		{"FILES_TOO_SMALL", &ledger.Change{Kind: ledger.AddMember, Id: "n8", Address: small.cfg.Listen}},
		{"MEMBER_UNREACHABLE", &ledger.Change{Kind: ledger.AddMember, Id: "n3", Address: unused}},
		{"MEMBERS_CHANGED", &ledger.Change{Kind: ledger.AddMember, Id: "n3", Address: spare, MembersIndex: 7}},
		{"NO_SUCH_MEMBER", &ledger.Change{Kind: ledger.RemoveMember, Id: "n3"}},
		{"ALREADY_VOTER", &ledger.Change{Kind: ledger.PromoteMember, Id: "n1"}},
	} {
		_, err := admin.ChangeMembers(t.Context(), tc.change)
		wantReason(t, tc.change.String(), err, tc.want)
	}
	for _, s := range append([]*testNode{otherGroup, small}, all...) {
		if st := s.status(); st.GetMembersIndex() != 0 || st.GetKey() != 0 {
			t.Errorf("after all that: %v", st)
		}
	}

	change(admin, ledger.AddMember, all[3])
	all[3].end()
	_, err := tryChange(admin, ledger.PromoteMember, all[3])
	wantReason(t, "a non-voter that is down", err, "MEMBER_BEHIND")
	followers := others(all, leader(t, all[:3]))
	followers[0].end()
	poll(t, "a silent voter", func(ctx context.Context) error {
		list, err := admin.Members(ctx)
		if err == nil && list.GetMembers()[slices.Index(all, followers[0])].GetAnswers() {
			err = fmt.Errorf("%v", list)
		}
		return err
	})
	_, err = tryChange(admin, ledger.RemoveMember, followers[1])
	wantReason(t, "the second of two voters that answer", err, "NO_MAJORITY")
}

// TestTailOnANodeWithoutALeader ends, so that its reader can go on at another member.
func TestTailOnANodeWithoutALeader(t *testing.T) {
	t.Parallel()
	s := newGroup(t, 3, func(c *Config) {
		c.MinElectionTimeout, c.MaxElectionTimeout = 300*time.Millisecond, 400*time.Millisecond
	})[0].bootstrap().start()
	stream, err := s.ledger().Tail(t.Context(), &ledgerv1.TailRequest{Consistency: ledger.Local})
	if err == nil {
		_, err = stream.Recv()
	}
	wantReason(t, "a tail", err, "NO_LEADER")
}

// TestTwoOperatorsAtOnce decide on the same list of members. One change is made, and the other is refused.
func TestTwoOperatorsAtOnce(t *testing.T) {
	t.Parallel()
	all, admin := withSteadySpares(t, 2)
	change(admin, ledger.UpdateMember, all[0]) // all answer by then
	list, err := admin.Members(t.Context())
	testkit.Must(t, err)
	reasons := make([]string, 2)
	var operators sync.WaitGroup
	for i, s := range all[3:] {
		c := goClient(t, all[:3]...)
		operators.Go(func() {
			_, err := c.ChangeMembers(t.Context(), &ledger.Change{
				Kind: ledger.AddMember, Id: s.cfg.SelfID, Address: s.cfg.Listen, MembersIndex: list.GetMembersIndex(),
			})
			reasons[i] = reason(err)
		})
	}
	operators.Wait()
	list, err = admin.Members(t.Context())
	if len(list.GetMembers()) != 4 || strings.Join(reasons, "") != "MEMBERS_CHANGED" {
		t.Fatalf("%q; %v, %v", reasons, list, err)
	}
	change(admin, ledger.AddMember, all[3+slices.Index(reasons, "MEMBERS_CHANGED")])
}

func TestNodeAloneNeedsAnAddress(t *testing.T) {
	t.Parallel()
	all := newGroup(t, 2, quick, func(c *Config) { c.Peers = nil })
	all[0].cfg.Peers = []string{"n0-0.0.0.0:1"}
	all[0].bootstrap().start()
	admin := goClient(t, all[0])
	_, err := tryChange(admin, ledger.AddMember, all[1].start())
	wantReason(t, "a second member", err, "NO_ADDRESS")
	change(admin, ledger.UpdateMember, all[0])
	change(admin, ledger.AddMember, all[1])
}

// TestRestartsKeepARemoval: before the next checkpoint, after it, and after a purge of the removal's entry.
func TestRestartsKeepARemoval(t *testing.T) {
	t.Parallel()
	all, admin := withSpares(t, 0)
	index := change(admin, ledger.RemoveMember, all[2]).GetMembersIndex()
	l := leader(t, all[:2])
	purge := func() {
		l.purgeUpTo(index)
		l.crash()
	}
	for i, stop := range []func(){l.crash, l.end, purge} {
		stop()
		if st := l.start().status(); st.GetMembersIndex() != index || len(st.GetMembers()) != 2 {
			t.Errorf("start %d: %v", i+1, st)
		}
	}
}
