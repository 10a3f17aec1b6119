package position_test

import (
	"math/rand/v2"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/services/internal/position"
)

var (
	start = time.Unix(1e9, 0)

	push  = position.Client{Kind: position.Push}
	lite  = position.Client{Kind: position.MaySeek}
	plain = position.Client{Kind: position.Plain}
)

// groupAt returns a situation without a truncation.
func groupAt(offset int64, resets uint32) position.Situation {
	return position.Situation{Group: position.GroupPosition{Offset: offset, ResetEpoch: resets}}
}

// expect makes a check, and expects a state after it.
func expect(t *testing.T, want position.State, s position.Situation, p *position.Position) {
	t.Helper()
	report, _ := p.Report()
	if got := checkIn(s, p); got != want {
		t.Fatalf("%+v in %+v: %v, want %v", report, s, got, want)
	}
}

// acceptedAt returns the position of a consumer that pulls at its group's offset, which has never been reset.
func acceptedAt(t *testing.T, client position.Client, offset int64) *position.Position {
	t.Helper()
	p := position.New()
	p.ObservePull(client, offset, position.OffsetLookup{}, start)
	expect(t, position.Accepted, groupAt(offset, 0), &p)
	return &p
}

type transition struct{ from, event, to string }

// documentedTransitions reads the table in doc.go.
func documentedTransitions(t *testing.T) map[transition]bool {
	t.Helper()
	doc, err := os.ReadFile("doc.go")
	if err != nil {
		t.Fatal(err)
	}
	all := map[transition]bool{}
	row := regexp.MustCompile(`(?m)^//\t([A-Z][\w, ]*\w) {2,}(answer|invalidate|pull|query|commit) {2,}(\w+)`)
	for _, cells := range row.FindAllStringSubmatch(string(doc), -1) {
		for from := range strings.SplitSeq(cells[1], ", ") {
			all[transition{from, cells[2], cells[3]}] = true
		}
	}
	return all
}

// anyEvent gives a position an event, whether or not a real client would cause it, and returns the event's name.
func anyEvent(r *rand.Rand, p *position.Position) string {
	offset, client := r.Int64N(3), position.Client{Kind: position.ConsumerKind(r.IntN(3)), BroadcasterID: "a"[:r.IntN(2)]}
	switch r.IntN(8) {
	case 0:
		p.Invalidate()
		return "invalidate"
	case 1:
		p.ObserveOffsetQuery(position.CheckAnswer{GroupOffset: offset}, offset, start)
		return "query"
	case 2:
		var lookup position.OffsetLookup
		if r.IntN(4) == 0 {
			lookup.ObserveMinOffset()
		}
		p.ObservePull(client, offset, lookup, start)
		p.ObserveCommitInPull(r.Int64N(3))
		return "pull"
	case 3:
		p.ObserveCommit(client, offset, start)
		return "commit"
	case 4:
		if state := p.State(); state == position.Moving || state == position.Rewinding || p.NeedsResetNotice(start) {
			p.DeliverCorrection(start)
		}
		return "delivery of an order"
	}
	if _, checkID := p.Report(); p.NeedsCheck() {
		p.ApplyAnswer(position.CheckAnswer{Verdict: position.Verdict(r.IntN(4)), GroupOffset: offset, RewindTo: offset}, checkID)
	}
	return "answer"
}

func TestTheDocumentationListsAllTransitions(t *testing.T) {
	documented, seen, r := documentedTransitions(t), map[transition]bool{}, rand.New(rand.NewPCG(1, 0))
	for range 2000 {
		p := position.New()
		for range 12 {
			from, event := p.State(), anyEvent(r, &p)
			if to := p.State(); to != from {
				seen[transition{from.String(), event, to.String()}] = true
			}
		}
	}
	for x := range seen {
		if !documented[x] {
			t.Errorf("doc.go lacks %v", x)
		}
	}
	for x := range documented {
		if !seen[x] {
			t.Errorf("doc.go has %v, which never occurs", x)
		}
	}
}

func TestAnAnswerIsIgnoredAfterANewDoubt(t *testing.T) {
	p := position.New()
	_, checkID := p.Report()
	p.Invalidate()
	if p.ApplyAnswer(position.CheckAnswer{}, checkID) || p.State() != position.Unchecked {
		t.Fatalf("the state is %v", p.State())
	}
}

func TestOnlyACommitAfterASeekLowersTheOffset(t *testing.T) {
	for client, want := range map[position.Client]bool{lite: true, push: false} {
		p := acceptedAt(t, client, 10)
		p.ObserveCommit(client, 10, start)
		p.ObserveCommit(client, 4, start)
		if commit, ok := p.PendingCommit(); !ok || commit != (position.Commit{Offset: 4, MayLowerOffset: want}) {
			t.Fatalf("%+v: %+v, %t", client, commit, ok)
		}
	}
}

func TestAConsumerIsNotMovedByTheResetThatItHasMade(t *testing.T) {
	p := acceptedAt(t, lite, 4)
	p.ObservePullAnswer(8)
	p.ObserveLoweredOffset(4, 1)
	p.Invalidate()
	expect(t, position.Accepted, groupAt(4, 1), p)
}

func TestAPushConsumerThatDoesNotPullGetsANotice(t *testing.T) {
	for client, want := range map[position.Client]bool{push: true, lite: false} {
		p := acceptedAt(t, client, 100)
		p.Invalidate()
		expect(t, position.Moving, groupAt(10, 1), p)
		if p.NeedsResetNotice(start) != want || p.NeedsResetNotice(start.Add(time.Minute)) {
			t.Fatalf("%+v: a notice is wanted while it works on the queue: %t", client, want)
		}
		p.DeliverCorrection(start)
		for after, again := range map[time.Duration]bool{10 * time.Second: false, 20 * time.Second: want} {
			p.ObserveCommit(client, 100, start.Add(after))
			if p.NeedsResetNotice(start.Add(after)) != again {
				t.Fatalf("%+v: a second notice is wanted after %v: %t", client, after, again)
			}
		}
	}
}

func TestAPullAllocatesNothing(t *testing.T) {
	p, offset := acceptedAt(t, push, 0), int64(0)
	allocations := testing.AllocsPerRun(100, func() {
		p.ObservePull(push, offset, position.OffsetLookup{}, start)
		p.ObserveCommitInPull(offset)
		offset++
		p.ObservePullAnswer(offset)
	})
	if _, ok := p.PendingCommit(); !ok || allocations > 0 {
		t.Fatalf("%v, with %v allocations", p.State(), allocations)
	}
}

func TestAClaimShowsACommitThatAnOrderHasDropped(t *testing.T) {
	p := position.New()
	if report, _ := p.Report(); report.HasCommitted {
		t.Errorf("before a commit: %+v", report)
	}
	p.ObserveCommit(position.Client{}, 20, time.Time{})
	_, checkID := p.Report()
	p.ApplyAnswer(position.CheckAnswer{Verdict: position.Rewind}, checkID)
	if report, _ := p.Report(); !report.HasCommitted || p.HasPendingCommit() {
		t.Errorf("after the order: %+v", report)
	}
}
