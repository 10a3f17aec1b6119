package app

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/meta"
	"github.com/tandemlog/tandem/services/ledger/internal/peer"
)

// tryRecover runs `ledger recover` on the node's folder with an answer, and returns what it printed.
func (s *testNode) tryRecover(answer string, args ...string) (string, error) {
	cfg := *s.cfg
	if err := cfg.Validate(); err != nil {
		return "", err
	}
	var out strings.Builder
	err := (&recovery{fs: s.fs, cfg: &cfg, in: strings.NewReader(answer), out: &out}).run(s.t.Context(), args)
	return out.String(), err
}

func (s *testNode) recover(args ...string) *testNode {
	s.t.Helper()
	if out, err := s.tryRecover("y\n", args...); err != nil {
		s.t.Fatal(out, err)
	}
	return s
}

func startEmpty(group ...*testNode) {
	for _, s := range group {
		s.end()
		s.wipe()
		s.start()
	}
}

func awaitReady(group ...*testNode) {
	for _, s := range group {
		s.await("no problem", func(st *ledgerv1.StatusResponse) bool { return st.GetReason() == "" })
	}
}

// TestAsyncGroupAfterALossOfPower: no member has a vote, Status names the way out, and it leads out.
func TestAsyncGroupAfterALossOfPower(t *testing.T) {
	t.Parallel()
	for _, size := range []int{1, 3} {
		g := newGroup(t, size, briefStop, func(c *Config) { c.Flush = flushAsync })
		startAll(g)
		c := newClient(t)
		last := c.put(g, "kept").GetIndex()
		for _, s := range g {
			s.await("a sync", func(st *ledgerv1.StatusResponse) bool { return st.GetSyncedIndex() >= last })
		}
		for _, s := range g {
			s.crash()
			known, _, err := meta.ReadLog(s.fs, s.cfg.StorePath)
			testkit.Must(t, err)
			meta.Distrust(s.fs, s.cfg.StorePath, known) // as if the machine had booted since
		}
		for _, s := range g {
			if st := s.start().status(); st.GetVoter() || !strings.Contains(st.GetRemedy(), "ledger recover") {
				t.Errorf("%v", st)
			}
		}
		for _, s := range g {
			s.end()
		}
		g[0].recover().start()
		startEmpty(g[1:]...)
		last = c.put(g, "new").GetIndex()
		awaitReady(g...)
		for _, s := range g {
			if got := s.bodies(last); !slices.Equal(got, []string{"kept", "new"}) {
				t.Errorf("%s has %v", s.cfg.SelfID, got)
			}
		}
	}
}

// TestOldMajorityComesBack recovers from a purged member that lacks entries. The two others come back, elect a leader,
// and harm neither the new group nor a client that has seen it.
func TestOldMajorityComesBack(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, quick, briefStop)
	startAll(g)
	c, cl := newClient(t), goClient(t, g[1], g[2], g[0])
	c.put(g, "purged")
	shared := c.put(g, "shared").GetIndex()
	g[0].awaitCommit(shared)
	if _, err := g[0].admin().Purge(t.Context(), &ledgerv1.PurgeRequest{Before: shared}); err != nil {
		t.Fatal(err)
	}
	g[0].end()
	appender := cl.Appender(ledger.AppenderOptions{})
	for i := range 20 {
		if _, err := appender.Append(t.Context(), fmt.Append(nil, "lost ", i)); err != nil {
			t.Fatal(err)
		}
	}
	for _, s := range g[1:] {
		s.end()
	}
	g[0].recover().start()
	for _, s := range g[1:] {
		s.start()
	}
	c.put(g[1:], "lost too")
	for _, s := range g[1:] {
		s.await("the news", func(st *ledgerv1.StatusResponse) bool {
			return strings.Contains(st.GetReason(), "was recovered:")
		})
	}
	_, err := g[0].ledger().Append(t.Context(), &ledgerv1.AppendRequest{Body: []byte("early")})
	wantReason(t, "an append before the others have joined", err, "GROUP_INCOMPLETE")
	g[0].crash()
	g[0].start()

	seen := goClient(t, g[0], g[1], g[2])
	if b, err := seen.Bounds(t.Context(), ledger.Local); err != nil || b.GetGeneration().GetSharedIndex() < shared {
		t.Fatal(b, err)
	}
	g[0].end()
	for _, how := range []ledger.Consistency{ledger.Local, ledger.Linearizable} {
		short, cancel := context.WithTimeout(t.Context(), g[0].cfg.MinElectionTimeout)
		e, err := seen.Get(short, shared+5, how)
		cancel()
		if class := errdefs.ClassOf(err); class != errdefs.Unavailable && class != errdefs.DeadlineExceeded {
			t.Errorf("a client went back to the old generation: %v, %v", e, err)
		}
	}
	// Get returns only what it has met last, which may be its deadline. Tail returns the refusal of each node.
	err = seen.Tail(t.Context(), ledger.TailOptions{From: shared + 5, Consistency: ledger.Local},
		func(e *ledger.Entry) error { return fmt.Errorf("entry %d is read", e.GetIndex()) })
	if !strings.Contains(fmt.Sprint(err), "of a generation before") {
		t.Errorf("the old generation was not refused: %v", err)
	}
	if addr, err := seen.FindLeader(t.Context()); !strings.Contains(fmt.Sprint(err), "of a generation before") {
		t.Errorf("a client found the old leader %s: %v", addr, err)
	}

	for _, s := range g[1:] {
		s.end()
	}
	g[0].start()
	startEmpty(g[1:]...)
	awaitReady(g...)
	done, err := appender.Append(t.Context(), []byte("new")) // it knows a commit index that the new log has not reached
	if err != nil || done.GetGeneration().GetNumber() != 1 {
		t.Fatal(done, err)
	}
	for _, s := range g {
		s.awaitCommit(done.GetIndex())
		r, err := s.ledger().GetRange(t.Context(), &ledgerv1.GetRangeRequest{Index: shared})
		got := slices.DeleteFunc(r.GetEntries(), (*ledgerv1.LedgerEntry).GetNoOp)
		if err != nil || len(got) != 2 || string(got[0].GetBody()) != "shared" || string(got[1].GetBody()) != "new" {
			t.Errorf("%s has %v, %v", s.cfg.SelfID, got, err)
		}
	}
}

// TestTailsAcrossARecovery: one that has read lost entries ends, and one that has not goes on. The new group has other
// members.
func TestTailsAcrossARecovery(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, quick, briefStop)
	startAll(g)
	c := newClient(t)
	tail := func(of ...*testNode) (<-chan string, <-chan error) {
		bodies, ended, cl := make(chan string, 10), make(chan error, 1), goClient(t, of...)
		go func() {
			ended <- cl.Tail(t.Context(), ledger.TailOptions{}, func(e *ledger.Entry) error {
				if !e.GetNoOp() {
					bodies <- string(e.GetBody())
				}
				return nil
			})
		}()
		return bodies, ended
	}
	next := func(bodies <-chan string, ended <-chan error, want string) {
		t.Helper()
		select {
		case got := <-bodies:
			if got != want {
				t.Fatalf("%q, want %q", got, want)
			}
		case err := <-ended:
			t.Fatalf("%v, want %q", err, want)
		}
	}
	shared := c.put(g, "shared").GetIndex()
	behind, behindEnded := tail(g[0])
	ahead, aheadEnded := tail(g[1], g[0])
	next(behind, behindEnded, "shared")
	next(ahead, aheadEnded, "shared")
	g[0].end()
	c.put(g, "lost")
	next(ahead, aheadEnded, "lost")
	g[1].end()
	g[2].end()

	g[0].cfg.Peers = nil
	c.put([]*testNode{g[0].recover().start()}, "new")
	next(behind, behindEnded, "new")
	err := <-aheadEnded
	known := g[0].status().GetGeneration().GetSharedIndex() // a leader that stops may see its successor's no-op
	if !errors.Is(err, ledger.ErrGenerationChanged) || errdefs.As(err).Meta["shared"] != fmt.Sprint(known) || known < shared {
		t.Error(known, err)
	}
}

func TestRecoverRefuses(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, briefStop)
	s := g[2]
	refused := func(what, answer, want string, args ...string) {
		t.Helper()
		_, err := s.tryRecover(answer, args...)
		wantReason(t, what, err, want)
	}
	refused("no folder", "y\n", "NO_LEDGER")
	s.bootstrap()
	refused("no entries", "y\n", "NOTHING_TO_RECOVER")
	s.wipe()
	startAll(g)
	put := newClient(t).put(g, "x")
	last := put.GetIndex()
	s = others(g, leader(t, g))[0] // a leader would hand over when it stops
	term := s.awaitCommit(last).GetTerm()
	refused("it runs", "y\n", "FOLDER_LOCKED")
	s.end()
	refused("the others run", "", "MEMBER_RUNNING", "-yes")
	if out, err := s.tryRecover("", "-dry-run"); err != nil || !strings.Contains(out, fmt.Sprintf("term %d, index %d\n", put.GetTerm(), last)) {
		t.Error(out, err)
	}
	for _, o := range g {
		o.end()
	}
	refused("no", "n\n", "NOT_CONFIRMED")
	refused("no answer", "", "NOT_CONFIRMED")
	refused("a wrong flag", "y\n", "INVALID_FIELD", "-force")
	refused("a folder that is not there", "y\n", "NO_LEDGER", "/data")
	refused("a flag after a folder", "y\n", "INVALID_FIELD", s.cfg.StorePath, "-dry-run")
	group := s.cfg.Group
	s.cfg.Group = "other"
	refused("another group", "y\n", "FOLDER_OF_ANOTHER")
	s.cfg.Group = group
	if st := s.start().status(); st.GetGeneration() != nil || st.GetTerm() != term || !st.GetVoter() {
		t.Errorf("after all that: %v", st)
	}
}

// TestRecoveryForgetsTheMembers that are saved with a purged log, on a voter and on a non-voter. The old majority
// then elects a leader, which does not win the survivor back.
func TestRecoveryForgetsTheMembers(t *testing.T) {
	t.Parallel()
	for role, survivor := range map[string]int{"voter": 0, "non-voter": 3} {
		t.Run(role, func(t *testing.T) {
			t.Parallel()
			all, admin := withSpares(t, 1)
			s := all[survivor]
			index := change(admin, ledger.AddMember, all[3]).GetMembersIndex()
			for _, o := range all {
				o.awaitMembers(index)
			}
			s.purgeUpTo(index)
			for _, o := range all {
				o.end()
			}
			s.cfg.Peers = nil
			s.recover("-use-peers")
			for _, o := range all {
				o.start()
			}
			c := newClient(t)
			old := others(all[:3], s)
			c.put(old, "lost")
			last := c.put([]*testNode{s}, "new").GetIndex()
			poll(t, "the refusal", func(context.Context) error { // at whichever of them leads by then
				followers := leader(t, old).status().GetFollowers()
				if !slices.ContainsFunc(followers, func(f *ledgerv1.Follower) bool {
					return f.GetLastErrorReason() == "WRONG_GENERATION"
				}) {
					return fmt.Errorf("the followers are %v", followers)
				}
				return nil
			})
			if st := s.status(); len(st.GetMembers()) != 1 || st.GetLastIndex() != last || st.GetLeader() != s.cfg.SelfID {
				t.Errorf("%v", st)
			}
		})
	}
}

// TestRecoveryWithOtherPeers: a member that keeps its old `peers` learns the new members from the recovered node.
func TestRecoveryWithOtherPeers(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 4, briefStop)
	peers := g[0].cfg.Peers
	for _, s := range g {
		s.cfg.Peers = peers[:3]
	}
	startAll(g[:3])
	c := newClient(t)
	g[0].awaitCommit(c.put(g, "old").GetIndex())
	for _, s := range g[:3] {
		s.crash()
	}
	g[0].cfg.Peers = []string{peers[0], peers[1], peers[3]}
	g[3].cfg.Peers = g[0].cfg.Peers
	g[0].recover().start()
	startEmpty(g[1], g[3])
	c.put(g, "new")
	g[1].awaitReason("`peers` is not used, as it differs from the members of the group: n0, n1, n3")
}

// TestAdviceAfterTwoRecoveries gives up no folder, and ends when the second founder is wiped.
func TestAdviceAfterTwoRecoveries(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, briefStop)
	startAll(g)
	last := newClient(t).put(g, "x").GetIndex()
	for _, s := range g {
		s.awaitCommit(last)
	}
	for _, s := range g {
		s.end()
	}
	older, newer := g[0].recover(), g[1].recover()
	older.start()
	newer.start()
	if older.app.node.Soft().Generation.After(newer.app.node.Soft().Generation) { // both in one millisecond
		older, newer = newer, older
	}
	if st := older.awaitReason("was recovered:"); !strings.Contains(st.GetRemedy(), "compare their folders") {
		t.Errorf("%v", st)
	}
	startEmpty(newer, g[2])
	awaitReady(g...)
}

// TestRecoverComparesFolders: n0 was recovered and is lost, and n1 has copied half of its log. n2 has the complete log,
// of the generation before.
func TestRecoverComparesFolders(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, briefStop)
	other := newGroup(t, 1)
	half, complete := g[1], g[2]
	for i, s := range slices.Concat(g, other) {
		s.fs, s.cfg.StorePath = g[0].fs, fmt.Sprint("/folder", i)
	}
	startAll(other)
	startAll(g)
	c := newClient(t)
	first := c.put(g, "copied").GetIndex()
	last := c.put(g, "not copied").GetIndex()
	c.put(other, "x")
	awaitID(other...)
	awaitID(g...)
	other[0].end()
	for _, s := range g {
		s.awaitCommit(last)
	}
	for _, s := range g {
		s.end()
	}
	founder := g[0].recover().start().status()
	entries, _, release, err := g[0].app.log.View(0, int(first)+1, 1<<20)
	entries = slices.Clone(entries)
	release()
	testkit.Must(t, err)
	g[0].end()
	half.cfg.StorePath = "/half"
	generation := peer.DecodeGeneration(founder.GetGeneration())
	half.start().mustPush(&ledgerv1.PushServiceAppendRequest{
		Index: -1, LogTerm: -1, Commit: -1, Entries: entries, Envelope: &ledgerv1.Envelope{
			Group: "test" + raft.Suffix(generation, false), From: "n0", To: "n1", Term: founder.GetTerm(),
			Generation: founder.GetGeneration(), GroupId: founder.GetGroupId(),
		},
	}, first, first, -1)
	half.end()

	says := func(out string, parts ...string) {
		t.Helper()
		for _, part := range parts {
			if !strings.Contains(out, part) {
				t.Errorf("no %q in:\n%s", part, out)
			}
		}
	}
	out, _ := half.tryRecover("", "-dry-run")
	says(out, "WARNING: not complete")
	out, err = half.tryRecover("", "-yes", "/half", "/folder2")
	wantReason(t, "a recovery from half a copy", err, "FOLDER_BEHIND")
	says(out, "/folder2 has most", fmt.Sprintf("from /half gives up\n  the entries %d to", first+1), "known as committed")
	_, err = complete.tryRecover("", "-yes", "/folder3")
	wantReason(t, "a folder of another group of the name", err, "FOLDER_OF_ANOTHER")
	out, err = complete.tryRecover("", "-yes", "/half")
	says(out, "from /folder2 gives up no entry", "has founded")
	if err != nil {
		t.Error(err)
	}
}

// TestRecoverBesideADamagedFolder: its entries count as given up, and no group is founded on it.
func TestRecoverBesideADamagedFolder(t *testing.T) {
	t.Parallel()
	g := newGroup(t, 3, briefStop)
	for i, s := range g {
		s.fs, s.cfg.StorePath = g[0].fs, fmt.Sprint("/folder", i)
	}
	startAll(g)
	behind, damaged, c := g[0], g[1], newClient(t)
	c.put(g, "to be damaged")
	shared := c.put(g, "shared").GetIndex()
	behind.awaitCommit(shared)
	behind.end()
	last := c.put(g[1:], "only at the others").GetIndex()
	damaged.awaitCommit(last)
	log := damaged.app.log
	damaged.end()
	g[2].end()
	// A leader hands over as it stops, and may still get the first entry of its successor.
	had := log.Last()
	file, err := damaged.fs.OpenFile("/folder1/data/00000000000000000000", os.O_RDWR, 0)
	testkit.Must(t, err)
	head := make([]byte, 1024)
	_, errRead := file.ReadAt(head, 0)
	_, errWrite := file.WriteAt([]byte("T"), int64(bytes.Index(head, []byte("to be damaged"))))
	if err := errors.Join(errRead, errWrite, file.Close()); err != nil {
		t.Fatal(err)
	}
	out, err := behind.tryRecover("", "-dry-run", "/folder1")
	if want := fmt.Sprintf("to %d of /folder1: ", had); err != nil || !strings.Contains(out, want) {
		t.Errorf("no %q in:\n%s%v", want, out, err)
	}
	_, err = damaged.tryRecover("", "-yes")
	wantReason(t, "a recovery from a damaged folder", err, "LOG_DAMAGED")
}

// After a member was replaced, an old member has the removed one in `peers`, and the added one has no `peers`.
func TestRecoverRefusesOutdatedPeers(t *testing.T) {
	t.Parallel()
	all, admin := withSpares(t, 1)
	change(admin, ledger.AddMember, all[3])
	index := change(admin, ledger.RemoveMember, all[2]).GetMembersIndex()
	members := others(all, all[2])
	var peers []string
	for _, s := range members {
		s.awaitMembers(index)
		peers = append(peers, s.cfg.SelfID+"-"+s.cfg.Listen)
	}
	for _, s := range all {
		s.end()
	}
	line := `peers: ["` + strings.Join(peers, `", "`) + `"]`
	for _, s := range members {
		_, err := s.tryRecover("", "-yes")
		wantReason(t, "a recovery of "+s.cfg.SelfID, err, "PEERS_OUTDATED")
		if out, err := s.tryRecover("", "-dry-run"); err != nil || !strings.Contains(out, line) {
			t.Errorf("the dry run does not advise %s: %s, %v", line, out, err)
		}
		s.cfg.Peers = peers
	}
	all[3].recover().start()
	startEmpty(all[:2]...)
	last := newClient(t).put(members, "new").GetIndex()
	for _, s := range members {
		s.awaitCommit(last)
	}
}
