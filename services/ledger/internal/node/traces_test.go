package node_test

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/node"
	"github.com/tandemlog/tandem/services/ledger/internal/spans"
)

// tracedGroup is a group of three whose first election is over. In outlines, $L is its first leader, and $A and $B
// are the followers.
type tracedGroup struct {
	*cluster
	first, a, b *member
	recorder    *spantest.Recorder
	seen        int // spans that the test is done with
}

// longerThanAnySpan is the fake time after which every span has given up waiting.
const longerThanAnySpan = 15 * time.Second

func traced(t *testing.T, test func(*testing.T, *tracedGroup)) {
	t.Helper()
	recorder := &spantest.Recorder{}
	tune := func(o *node.Options) { o.Tracer = recorder.Provider(string(o.Core.ID)).Tracer("test") }
	bubble(t, 3, tune, func(t *testing.T, c *cluster) {
		c.leaderFlushesFirst.Store(true)
		c.settle(c.put("first"))
		g := &tracedGroup{cluster: c, first: c.leader(), recorder: recorder}
		followers := slices.DeleteFunc(c.all(), func(m *member) bool { return m == g.first })
		g.a, g.b = followers[0], followers[1]
		g.match(g.collect(), "elect leader | @$L ~cause=start")
		test(t, g)
	})
	if orphans := recorder.Spans().Orphans(); len(orphans) > 0 {
		t.Errorf("spans lack their parents:\n%s", orphans.Tree(spantest.Span.Details))
	}
}

// collect lets all spans end, and returns those that are new.
func (g *tracedGroup) collect() spantest.Spans {
	pass(longerThanAnySpan)
	fresh := g.recorder.Spans()[g.seen:]
	g.seen += len(fresh)
	return fresh
}

// match returns the trace that has an outline, in which ~ stands for "tandem.ledger.".
func (g *tracedGroup) match(all spantest.Spans, outline string) spantest.Spans {
	g.t.Helper()
	outline = strings.NewReplacer(
		"$L", string(g.first.id), "$A", string(g.a.id), "$B", string(g.b.id), "~", "tandem.ledger.").Replace(outline)
	found := all.Match(outline)
	if found == nil {
		g.t.Fatalf("missing:\n%s\nThe spans are:\n%s", outline, all.Tree(spantest.Span.Details))
	}
	return found
}

func (g *tracedGroup) wantNoSpans() {
	g.t.Helper()
	if all := g.collect(); len(all) > 0 {
		g.t.Fatalf("unexpected spans:\n%s", all.Tree(spantest.Span.Details))
	}
}

// propose gives the first leader one proposal with an entry for each of n sampled callers, named "caller 0" and so on.
func (g *tracedGroup) propose(n int) {
	g.t.Helper()
	tracer := g.recorder.Provider("client").Tracer("test")
	callers := make([]*spans.Caller, n)
	for i := range callers {
		_, span := tracer.Start(g.t.Context(), "caller "+strconv.Itoa(i))
		callers[i] = spans.CallerOf(span)
		callers[i].Last = i
		span.End()
	}
	entries := batchOf(slices.Repeat([]string{"body"}, n)...)
	if _, err := g.first.node.Propose(g.t.Context(), raft.NoTerm, entries, callers...); err != nil {
		g.t.Fatal(err)
	}
}

// spanAbout returns the first span of a name that a member has made, or that names the member as its peer.
func spanAbout(all spantest.Spans, name string, m *member) spantest.Span {
	return all.Named(name).Where(func(s spantest.Span) bool {
		return s.Process == string(m.id) || s.Attributes["tandem.peer.id"] == string(m.id)
	})[0]
}

func wantDuration(t *testing.T, s spantest.Span, want time.Duration) {
	t.Helper()
	if s.Duration().Round(time.Microsecond) != want { // The time is fake; leaderFlushesFirst adds nanoseconds.
		t.Errorf("%s lasted %v, want %v", s.Details(), s.Duration(), want)
	}
}

const (
	slow          = 300 * time.Millisecond
	appendOutline = `
caller 0
  wait in queue | @$L
  write | @$L tandem.node.id=$L ~term=* ~first_index=2 ~entries=1 tandem.bytes=52
  flush | @$L
  APPEND | @$L tandem.peer.id=$A ~first_index=2 ~last_index=2 tandem.bytes=52
    handle APPEND | @$A tandem.peer.id=$L ~entries=1 tandem.bytes=52
      write | @$A
      flush | @$A
  APPEND | @$L tandem.peer.id=$B
    handle APPEND | @$B
      write | @$B
      flush | @$B
  COMMIT | @$L tandem.peer.id=$A ~commit_index=2 ~with_append=false
    handle COMMIT | @$A
  COMMIT | @$L tandem.peer.id=$B
    handle COMMIT | @$B
  wait for quorum | @$L ~index=2 ~completed_by=`
)

func TestTraceShowsAFollowersSlowDisk(t *testing.T) {
	for _, delay := range []time.Duration{slow, 1200 * time.Millisecond} { // After 1 s the leader compares again.
		traced(t, func(t *testing.T, g *tracedGroup) {
			g.b.flushDelay.Store(int64(delay))
			g.propose(1)
			all := g.match(g.collect(), appendOutline+"$A")
			wantDuration(t, spanAbout(all, "wait for quorum", g.first), 0)
			wantDuration(t, spanAbout(all, "APPEND", g.b), delay)
			wantDuration(t, spanAbout(all, "flush", g.b), delay)
		})
	}
}

func TestTraceShowsASlowLink(t *testing.T) {
	traced(t, func(t *testing.T, g *tracedGroup) {
		g.lose(func(m *raft.Message) bool {
			if m.Type != raft.Append || m.To != g.b.id {
				return false
			}
			late := *m
			time.AfterFunc(slow, func() { g.b.node.Deliver(late) })
			return true
		})
		g.propose(1)
		all := g.match(g.collect(), appendOutline+"$A")
		wantDuration(t, spanAbout(all, "APPEND", g.b), slow)
		wantDuration(t, spanAbout(all, "handle APPEND", g.b), 0)
	})
}

func TestTraceDoesNotBlameFollowersForTheLeadersDisk(t *testing.T) {
	traced(t, func(t *testing.T, g *tracedGroup) {
		g.first.flushDelay.Store(int64(slow))
		g.propose(1)
		all := g.match(g.collect(), appendOutline+"$L")
		wantDuration(t, spanAbout(all, "flush", g.first), slow)
		wantDuration(t, spanAbout(all, "APPEND", g.a), 0)
	})
}

func TestTraceShowsAFollowerThatIsSentTheEntryAfterTheQuorum(t *testing.T) {
	traced(t, func(_ *testing.T, g *tracedGroup) {
		g.isolate(g.b.id, true)
		g.propose(1)
		pass(slow)
		g.isolate(g.b.id, false)
		g.put("the follower refuses this entry at first")
		all := g.collect()
		late := g.match(all, `
caller 0
  wait for quorum | ~completed_by=$A
  APPEND | tandem.peer.id=$B ERROR error.type=REFUSED
  APPEND | tandem.peer.id=$B ~entries=2
  COMMIT | tandem.peer.id=$B ~with_append=true`)
		carrier := g.match(all, `
follower returns | tandem.peer.id=$B
  catch up | ~entries=2
    APPEND
      handle APPEND | @$B`).Named("APPEND")[0]
		linked := func(s spantest.Span) bool { return slices.Contains(s.Links, carrier.ID) }
		if !slices.ContainsFunc(late.Named("APPEND"), linked) {
			g.t.Error("the append has no link to the catch-up")
		}
	})
}

func TestTracesOfOneBatchAreLinked(t *testing.T) {
	traced(t, func(t *testing.T, g *tracedGroup) {
		const callers = 20
		g.propose(callers)
		all := g.collect()
		carrier := spanAbout(g.match(all, "caller 0\n APPEND | tandem.peer.id=$A\n  handle APPEND"), "APPEND", g.a)
		if len(carrier.Links) != 16 || len(all.Named("handle APPEND")) != 2 {
			t.Errorf("%d links, and %d spans of followers", len(carrier.Links), len(all.Named("handle APPEND")))
		}
		for i := 1; i < callers; i++ {
			own := g.match(all, fmt.Sprintf(`
caller %d
  write | ~entries=20
  flush
  APPEND | tandem.peer.id=$A
  APPEND | tandem.peer.id=$B
  wait for quorum | ~index=%d
  COMMIT | tandem.peer.id=$A
  COMMIT | tandem.peer.id=$B`, i, 2+i))
			if links := spanAbout(own, "APPEND", g.a).Links; !slices.Equal(links, []string{carrier.ID}) {
				t.Errorf("caller %d has the links %v, want %s", i, links, carrier.ID)
			}
		}
	})
}

func TestTracesOfALeaderThatIsCutOffAndReturns(t *testing.T) {
	traced(t, func(t *testing.T, g *tracedGroup) {
		g.isolate(g.first.id, true)
		g.propose(1)
		if g.leader() == g.b {
			g.a, g.b = g.b, g.a
		}
		g.put("new")
		all := g.collect()
		g.match(all, `
caller 0
  APPEND | ERROR error.type=NO_ANSWER
  wait for quorum | ERROR error.type=NOT_LEADER`)
		g.match(all, `
elect leader | @$L ERROR error.type=NO_QUORUM ~cause=stepped_down
  pre-vote | ERROR
    pre-vote request | ERROR error.type=NO_ANSWER`)
		won := g.match(all, `
elect leader | @$A ~cause=silence ~previous_leader=$L ~leader=$A ~silence_ms=*
  no contact with leader
  pre-vote
    pre-vote request | tandem.peer.id=$L ~unanswered=true
    pre-vote request | tandem.peer.id=$B ~index=1
      handle pre-vote request | @$B
  vote
    save term and vote | @$A
    vote request | tandem.peer.id=$B
      handle vote request | @$B
        save term and vote | @$B
  open term
    flush | ~first_index=2
    COMPARE | tandem.peer.id=$B
      handle COMPARE | @$B
    APPEND | tandem.peer.id=$B
    wait for quorum | ~completed_by=$B
  wait for first write | ~index=3`)
		if silence := won.Named("no contact with leader")[0].Duration(); silence < time.Second {
			t.Errorf("the silence lasted %v, which is less than the election timeout", silence)
		}
		for range 40 {
			g.put(big)
		}
		g.wantNoSpans() // One node is away for good, and asks for votes in vain.

		const absence = 5 * time.Second
		pass(absence)
		g.isolate(g.first.id, false)
		back := g.match(g.collect(), fmt.Sprintf(`
follower returns | @$A tandem.peer.id=$L ~peer_last_index=2 ~last_index=43 ~term=*
  wait for follower | tandem.peer.id=$L
  COMPARE | ~index=1 ~entry_term=* ~peer_index=1 ~peer_entry_term=* ~peer_last_index=2
  TRUNCATE | ~index=1 ~reset=false
    handle TRUNCATE | @$L
      remove entries | ~entries=1 ~last_index=1 ~first_removed_index=2 ~last_removed_index=2
  catch up | ~first_index=2 ~last_index=43 ~entries=42 ~batches=* tandem.bytes=%d
    APPEND
      handle APPEND | @$L
        flush`, 42*48+len("new")+40*len(big)))
		if lag := back.Named("follower returns")[0].Duration(); lag < absence {
			t.Errorf("the return lasts %v, and the follower has lacked entries for more than %v", lag, absence)
		}
		if n := len(back.Named("APPEND")); n != 4 {
			t.Errorf("the catch-up has %d APPEND spans, want 4", n)
		}
		g.wantNoSpans()
	})
}

func TestTraceOfAnElectionAfterALongOutage(t *testing.T) {
	traced(t, func(_ *testing.T, g *tracedGroup) {
		g.lose(func(*raft.Message) bool { return true })
		g.match(g.collect(), "elect leader | @$A ERROR")
		g.wantNoSpans()
		g.lose(nil)
		g.match(g.collect(), "elect leader | ~cause=retry\n vote\n open term")
	})
}

func TestTraceOfATransferEndsWithoutAWrite(t *testing.T) {
	traced(t, func(t *testing.T, g *tracedGroup) {
		testkit.WantError(t, g.first.node.Transfer(t.Context(), g.a.id), nil)
		all := g.collect()
		found := g.match(all, `
transfer leadership | @$L tandem.peer.id=$A
  wait for target | ~last_index=1
  elect leader | @$A ~cause=transfer ~previous_leader=$L
    vote
    open term`)
		wantDuration(t, found.Named("elect leader")[0], 0)
		if len(found) != len(all) || len(all.Named("wait for first write")) > 0 {
			t.Errorf("there are further spans:\n%s", all.Tree(spantest.Span.Details))
		}
	})
}

func TestTracesOfAFollowerWithAFullDiskEnd(t *testing.T) {
	traced(t, func(t *testing.T, g *tracedGroup) {
		g.b.crowd()
		for range 5 {
			g.put(big)
		}
		testkit.WantError(t, g.first.node.Transfer(t.Context(), g.b.id), node.ErrTransferFailed)
		all := slices.Concat(g.collect(), g.collect())
		g.match(all, "transfer leadership | ERROR error.type=TAKE_LEADERSHIP_FAILED")
		g.match(all, `
follower returns | ERROR error.type=NO_PROGRESS
  catch up | ERROR
    APPEND | ERROR
      handle APPEND | @$B ERROR`)
		g.wantNoSpans()
	})
}

func TestTraceEndsWhenTheNodeStops(t *testing.T) {
	traced(t, func(_ *testing.T, g *tracedGroup) {
		g.cutLinks(g.first.id, false, true)
		g.propose(1)
		pass(slow)
		g.first.crash()
		g.match(g.collect(), `
caller 0
  APPEND | ~unanswered=true
    handle APPEND
  wait for quorum | ERROR error.type=NODE_STOPPED`)
	})
}
