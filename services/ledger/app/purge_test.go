package app

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
)

// goClient is the Go client of the given members.
func goClient(t *testing.T, group ...*testNode) *ledger.Client {
	t.Helper()
	var addrs []string
	for _, s := range group {
		addrs = append(addrs, s.cfg.Listen)
	}
	c, err := ledger.Dial(ledger.Options{Addresses: addrs, Timeout: time.Minute})
	testkit.Must(t, err)
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// briefStop keeps a leader that stops from waiting long for a successor that has stopped too.
func briefStop(c *Config) { c.LeadershipTransferWaitTimeout = 100 * time.Millisecond }

// putLarge appends n entries of which five fill a file, and returns the last index.
func (c *client) putLarge(group []*testNode, n int) (last int64) {
	c.t.Helper()
	for range n {
		last = c.put(group, strings.Repeat("x", 50<<10)).GetIndex()
	}
	return last
}

func (s *testNode) awaitFirst(first int64) *ledgerv1.StatusResponse {
	s.t.Helper()
	return s.await(fmt.Sprint("first ", first), func(st *ledgerv1.StatusResponse) bool { return st.GetFirstIndex() == first })
}

func (s *testNode) awaitCommit(index int64) *ledgerv1.StatusResponse {
	s.t.Helper()
	return s.await(fmt.Sprint("commit ", index), func(st *ledgerv1.StatusResponse) bool { return st.GetCommittedIndex() >= index })
}

// purgeUpTo purges at this node as soon as it has saved the entry as committed.
func (s *testNode) purgeUpTo(last int64) {
	s.t.Helper()
	poll(s.t, fmt.Sprint("a purge up to ", last), func(ctx context.Context) error {
		_, err := s.admin().Purge(ctx, &ledgerv1.PurgeRequest{Before: last + 1})
		return err
	})
	s.awaitFirst(last + 1)
}

// TestPurgeByCall: the floor reaches all members, also one that was away, and outlives a loss of power, as do the keys.
func TestPurgeByCall(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, quick, briefStop)
	startAll(g)
	c := newClient(t)
	first := c.put(g, "first").GetIndex()
	l := leader(t, g)
	away := others(g, l)[0]
	away.end()
	last := c.putLarge(g, 20)
	for _, before := range []int64{0, -5, last + 100} {
		_, err := goClient(t, g...).Purge(t.Context(), before)
		if e := errdefs.As(err); e == nil || e.Field != "before" || before > 0 && e.Reason != "FLOOR_NOT_COMMITTED" {
			t.Errorf("before %d: %v", before, err)
		}
	}
	if st := l.status(); st.GetFloor() != 0 || st.GetFirstIndex() != 0 {
		t.Fatalf("after refused calls: %v", st)
	}
	for _, before := range []int64{last + 1, 3} { // the floor only grows
		if done, err := l.admin().Purge(t.Context(), &ledgerv1.PurgeRequest{Before: before}); err != nil || done.GetFloor() != last+1 {
			t.Fatalf("before %d: %v, %v", before, done, err)
		}
	}
	for _, s := range running(g) {
		if st := s.awaitFirst(last + 1); st.GetLogSize() > 1<<10 {
			t.Errorf("%v", st)
		}
		s.crash()
		s.start()
	}
	c.next.Store(0)
	if again := c.put(g, "first"); !again.GetRepeated() || again.GetIndex() != first {
		t.Errorf("the purged entry %d, appended again: %v", first, again)
	}
	away.start().awaitFirst(last + 1)
	away.await("the floor", func(st *ledgerv1.StatusResponse) bool { return st.GetFloor() == last+1 && st.GetVoter() })
}

// TestReadersBelowTheFirstEntry get it from a member that still has it, or an error that says where the log begins.
func TestReadersBelowTheFirstEntry(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, briefStop)
	startAll(g)
	last := newClient(t).putLarge(g, 10)
	for _, s := range g { // or a follower that lags would be reset
		s.awaitCommit(last)
	}
	for i, upTo := range []int64{7, 7, 3} {
		if err := g[i].app.log.Purge(raft.Index(upTo), 0); err != nil {
			t.Fatal(err)
		}
	}
	if e, err := goClient(t, g...).Get(t.Context(), 5, ledger.Linearizable); err != nil || e.GetIndex() != 5 {
		t.Errorf("entry 5: %v", err)
	}
	enough := errors.New("enough")
	tail := func(from int64) error {
		return goClient(t, g...).Tail(t.Context(), ledger.TailOptions{From: from}, func(*ledger.Entry) error { return enough })
	}
	if err := tail(5); !errors.Is(err, enough) {
		t.Errorf("tail from 5: %v", err)
	}
	_, err := goClient(t, g...).Get(t.Context(), 1, ledger.Local)
	for _, err := range []error{err, tail(1)} {
		if !errors.Is(err, ledger.ErrOutOfRange) || errdefs.As(err).Meta["first"] != "4" {
			t.Errorf("entry 1: %v", err)
		}
	}
}

// TestPurgeBySize: a member that is down holds nothing back, and begins anew by itself. Status says so.
func TestPurgeBySize(t *testing.T) {
	t.Parallel()
	const limit = 768 << 10
	g := newGroup(t, 3, briefStop, func(c *Config) { c.MaxLogSize = limit })
	startAll(g)
	c := newClient(t)
	c.put(g, "x")
	l := leader(t, g)
	away := others(g, l)[0]
	away.end()
	last := c.putLarge(g, 60)
	for _, s := range running(g) {
		s.await("a small log", func(st *ledgerv1.StatusResponse) bool {
			return st.GetCommittedIndex() >= last && st.GetLogSize() <= limit && s.mem.Used() < 2*limit
		})
		if st := s.status(); st.GetLogSize() < limit-256<<10 || st.GetFloor() != 0 {
			t.Errorf("%v", st)
		}
	}
	if st := away.start().awaitCommit(last); st.GetFirstIndex() != l.status().GetFirstIndex() || !st.GetVoter() {
		t.Errorf("%v", st)
	}
	l.await("one reset", func(st *ledgerv1.StatusResponse) bool {
		return st.GetFollowers()[0].GetResets()+st.GetFollowers()[1].GetResets() == 1
	})
}

// TestPurgeByAge: a quiet log that never fills a file ages too, and its ages outlive a restart.
func TestPurgeByAge(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 1, func(c *Config) { c.FileReservedTime = service.Hours(time.Second) })
	startAll(g)
	began := time.Now()
	last := newClient(t).put(g, "x").GetIndex()
	g[0].awaitFirst(last + 1)
	if took := time.Since(began); took < time.Second {
		t.Errorf("purged after %v", took)
	}
	g[0].crash()
	if st := g[0].start().status(); st.GetFirstIndex() <= last {
		t.Errorf("%v", st)
	}
	g[0].awaitFirst(newClient(t).put(g, "y").GetIndex() + 1)
}

// TestPurgeOnFullDisks fills disks to the last byte. A purge makes room on all, with and without a leader.
func TestPurgeOnFullDisks(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	for _, tc := range []struct {
		full   int
		leader bool
	}{{1, true}, {2, true}, {3, true}, {3, false}} {
		t.Run(fmt.Sprintf("%d full, leader %t", tc.full, tc.leader), func(t *testing.T) {
			t.Parallel()
			g := newGroup(t, 3, quick, briefStop)
			startAll(g)
			c := newClient(t)
			last := c.putLarge(g, 30)
			for _, s := range g {
				s.awaitCommit(last)
			}
			for _, s := range g[:tc.full] {
				s.mem.SetQuota(s.mem.Used())
				t.Cleanup(func() { s.mem.SetQuota(0) })
			}
			if tc.leader {
				if _, err := leader(t, g).admin().Purge(t.Context(), &ledgerv1.PurgeRequest{Before: last}); err != nil {
					t.Fatal(err)
				}
			} else {
				purgeAlone(t, g, last)
			}
			for _, s := range g {
				s.awaitFirst(last)
			}
			last = c.putLarge(g, 10)
			for _, s := range g {
				s.awaitCommit(last)
			}
		})
	}
}

func TestAPurgeNamesAMemberThatCannotPurge(t *testing.T) {
	t.Parallel()
	g, admin := withSteadySpares(t, 0)
	last, stuck := newClient(t).put(g, "x").GetIndex(), others(g, leader(t, g))[0]
	stuck.awaitCommit(last)
	stuck.mem.SetHook(func(op memfs.Op) memfs.Action {
		if op.Kind == memfs.KindWrite && strings.Contains(op.Name, "tandem/log") {
			return memfs.FailBefore(vfs.ErrNoSpace)
		}
		return memfs.Proceed
	})
	_, err := admin.Purge(t.Context(), last)
	stuck.mem.SetHook(nil)
	if !errors.Is(err, ledger.ErrPurgeIncomplete) || !errors.Is(err, vfs.ErrNoSpace) ||
		!strings.Contains(err.Error(), stuck.cfg.Listen) {
		t.Error(err)
	}
	stuck.awaitFirst(last)
}

// purgeAlone purges at the one member that runs, and then starts the others.
func purgeAlone(t *testing.T, g []*testNode, before int64) {
	t.Helper()
	for _, s := range g[1:] {
		s.crash()
		s.mem.SetQuota(s.mem.Used())
	}
	g[0].await("no leader", func(st *ledgerv1.StatusResponse) bool { return st.GetLeader() == "" })
	if done, err := goClient(t, g...).Purge(t.Context(), before); err != nil || done.GetFirstIndex() != before {
		t.Fatalf("%v, %v", done, err)
	}
	for _, s := range g[1:] {
		s.start()
	}
}

func TestLimitBelowTwoFiles(t *testing.T) {
	t.Parallel()
	s := newGroup(t, 1)[0].bootstrap().start()
	newClient(t).put([]*testNode{s}, "x")
	s.end()
	s.cfg.MaxLogSize = 300 << 10
	for _, file := range []service.Size{256 << 10, 0} { // as configured, and as found
		s.cfg.MappedFileSizeForEntryData = file
		if err := s.tryStart(); err == nil || !strings.Contains(err.Error(), "maxLogSize") {
			t.Errorf("files of %v: %v", file, err)
		}
	}
}
