package coordinator

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// filtering is a member that filters as package coordinator of the client does. Each message has one letter as its tag.
type filtering struct {
	*rig
	id, filter string
	digest     uint64
	tags       string // of the messages in queue 0
	reads      int
}

func (r *rig) member(id, filter, tags string) *filtering {
	m := &filtering{rig: r, id: id, filter: filter, tags: tags}
	m.join()
	return m
}

func (m *filtering) join() {
	m.heartbeat(m.id, &configsyncv1.Subscription{Topic: "T", Filter: m.filter, FilterDigest: m.digest})
}

func (m *filtering) leave() {
	_, err := m.c.Leave(m.ctx(), &configsyncv1.LeaveRequest{Group: "G", ClientId: m.id})
	m.must(err)
}

func (m *filtering) passes(offset int64) bool {
	return m.filter == "*" || strings.Contains(m.filter, m.tags[offset:offset+1])
}

func (m *filtering) ask() *request {
	return &request{ClientId: m.id, Filter: m.filter, FilterDigest: m.digest}
}

// apply returns the leased messages that the member gets. It reports each run by itself, unless all of it passes.
func (m *filtering) apply(leased []message) (got []message) {
	m.reads += len(leased)
	for len(leased) > 0 {
		n := 1
		for n < len(leased) && leased[n].QueueOffset == leased[n-1].QueueOffset+1 && leased[n].Attempt == leased[0].Attempt {
			n++
		}
		run := leased[:n]
		req := &configsyncv1.SkipRequest{Handle: run[0].handle, End: run[n-1].QueueOffset + 1}
		for _, x := range run {
			if m.passes(x.QueueOffset) {
				req.Matches = append(req.Matches, x.QueueOffset)
			}
		}
		if leased = leased[n:]; len(req.GetMatches()) < n {
			resp, err := m.c.Skip(m.ctx(), req)
			m.must(err)
			run = slices.DeleteFunc(run, func(x message) bool { return !slices.Contains(resp.GetHeld(), x.QueueOffset) })
		}
		got = append(got, run...)
	}
	m.settle(sent, 0, got...)
	return got
}

// gets leases once, and expects these offsets to pass.
func (m *filtering) gets(want ...int64) []message {
	m.t.Helper()
	got := m.apply(m.lease(m.ask()))
	m.check(slices.EqualFunc(got, want, func(x message, offset int64) bool { return x.QueueOffset == offset }),
		"%s has got %v, want %v", m.id, got, want)
	return got
}

func (m *filtering) isOfferedNothing() {
	m.t.Helper()
	m.check(len(m.lease(m.ask())) == 0, "%s is offered a message", m.id)
}

func (r *rig) floorIs(want int64) {
	r.t.Helper()
	got := r.describe().GetQueues()[0].GetFloor()
	r.check(got == want, "the floor is %d, want %d", got, want)
}

// rollout has the messages that an old member with the tag p has read first, beside a new member that also wants r.
func rollout(r *rig) (old, wide *filtering) {
	const tags = "prxpr"
	old, wide = r.member("old", "p", tags), r.member("new", "p || r", tags)
	r.put("T", 0, len(tags))
	return old, wide
}

func TestAWiderFilterGetsWhatTheOldOneRejects(t *testing.T) {
	simulate(t, func(r *rig) {
		old, wide := rollout(r)
		r.ack(old.gets(0, 3)...)
		old.isOfferedNothing()
		got := wide.gets(1, 4)
		r.check(got[0].Attempt == 1, "the rejection has counted as an attempt: %v", got[0])
		r.ack(got...)
		r.floorIs(5)
		_, _, filtered := r.c.GroupCounters("G")
		r.check(filtered == 1, "%d messages count as filtered", filtered)
	})
}

func TestEqualAndNarrowerFiltersReadNothingTwice(t *testing.T) {
	for _, other := range []string{"p||r", "r || p", "p"} {
		simulate(t, func(r *rig) {
			m := r.member("a", "p||r", "xpx")
			r.member("b", other, "xpx")
			r.put("T", 0, 3)
			r.ack(m.gets(1)...)
			r.floorIs(3)
		})
	}
}

func TestFiltersWithTheSameTextDifferByTheirDigestOrTheirEnd(t *testing.T) {
	long := strings.Repeat("a||", 100)
	for _, pair := range [][2]*request{
		{{Filter: "a = 1"}, {Filter: "a = 1", FilterDigest: 1}},
		{{Filter: "a", FilterDigest: 3}, {Filter: "a", FilterDigest: 5}},
		{{Filter: long + "b"}, {Filter: long + "b||c"}},
	} {
		simulate(t, func(r *rig) {
			old := &filtering{rig: r, id: "old", filter: pair[0].GetFilter(), digest: pair[0].GetFilterDigest(), tags: "x"}
			pair[1].ClientId = "new"
			r.expect(pair[1])
			r.put("T", 0, 1)
			old.gets()
			r.expect(pair[1], 0)
		})
	}
}

func TestARejectedMessageWakesTheMemberThatWantsIt(t *testing.T) {
	simulate(t, func(r *rig) {
		old, wide := rollout(r)
		leased := r.lease(old.ask())
		r.after(time.Millisecond, func() { old.apply(leased) })
		r.expectAfter(time.Millisecond, wide.ask(), 1, 2, 4)
	})
}

func TestARetryWaitsForTheMemberThatWantsIt(t *testing.T) {
	simulate(t, func(r *rig) {
		old, wide := r.member("old", "p", "r"), r.member("new", "r", "r")
		r.put("T", 0, 1)
		r.settle(later, time.Second, wide.gets(0)...)
		pass(time.Second)
		old.gets()
		old.isOfferedNothing()
		r.check(wide.gets(0)[0].Attempt == 2, "the retry is not the second attempt")
	})
}

func TestAnOrderedQueueWaitsForTheMemberThatWantsItsNextMessage(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setGroup(func(g *entry.GroupConfig) { g.ConsumeMessageOrderly = true })
		old, wide := rollout(r)
		first := old.gets(0)
		wide.isOfferedNothing()
		r.ack(first...)
		old.isOfferedNothing()
		r.ack(wide.gets(1, 3, 4)...)
		r.floorIs(5)
	})
}

func TestAMessageIsFilteredWhenNoMemberWantsItAnyMore(t *testing.T) {
	for name, end := range map[string]func(old, wide *filtering){
		"it leaves":             func(_, wide *filtering) { wide.leave() },
		"it narrows its filter": func(old, wide *filtering) { wide.filter = old.filter; wide.join() },
		"it drops the topic": func(_, wide *filtering) {
			wide.heartbeat(wide.id, &configsyncv1.Subscription{Topic: "other"})
			pass(saveInterval)
		},
		"it dies": func(old, _ *filtering) {
			pass(time.Minute)
			old.isOfferedNothing()
			pass(time.Minute + 2*saveInterval)
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				old, wide := rollout(r)
				r.ack(old.gets(0, 3)...)
				end(old, wide)
				old.gets()
				r.floorIs(5)
			})
		})
	}
}

func TestACallWithAMembersEarlierFilterFinishesNothing(t *testing.T) {
	simulate(t, func(r *rig) {
		before, after := r.member("a", "p", "r"), &filtering{rig: r, id: "a", filter: "p||r", tags: "r"}
		r.after(time.Second, func() { after.join(); r.put("T", 0, 1) })
		waiting := before.ask()
		waiting.Wait = seconds(5)
		r.check(len(before.apply(r.lease(waiting))) == 0 && before.reads == 1, "%d reads", before.reads)
		after.gets(0)
	})
}

func TestTheNextCoordinatorWaitsForTheFiltersOfARollout(t *testing.T) {
	for name, change := range map[string]func(*rig){
		"planned":       func(r *rig) { r.handOver(time.Second) },
		"crash":         func(r *rig) { r.restart(r.snapshot(), r.log.ReadableOffset) },
		"acting master": func(r *rig) { r.loseMaster(r.snapshot()) },
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(r *rig) {
				old, wide := rollout(r)
				change(r)
				r.ack(old.gets(0, 3)...)
				for range 4 { // The new member is busy.
					r.heartbeat(wide.id)
					old.isOfferedNothing()
					pass(time.Minute)
				}
				r.ack(wide.gets(1, 4)...)
				r.floorIs(5)
			})
		})
	}
}

func TestTheWaitForAFilterOfTheLastCoordinatorEnds(t *testing.T) {
	simulate(t, func(r *rig) {
		old, _ := rollout(r)
		r.handOver(0)
		pass(time.Minute)
		r.ack(old.gets(0, 3)...)
		pass(time.Minute + 2*saveInterval)
		old.gets()
		r.floorIs(5)
		saved := r.c.session.Load().groupMeta.DifferingFilters("G", "T")
		r.check(saved.Count == 0, "the next coordinator would wait again")
	})
}

func TestTheNextCoordinatorDoesNotWaitForANarrowerFilter(t *testing.T) {
	simulate(t, func(r *rig) {
		r.setGroup(func(g *entry.GroupConfig) { g.ConsumeMessageOrderly = true })
		_, wide := rollout(r) // The old member has crashed.
		r.handOver(0)
		r.ack(wide.gets(0, 1, 3, 4)...)
		r.floorIs(5)
	})
}

func TestARolloutOutlastsTwoChangesOfTheCoordinator(t *testing.T) {
	simulate(t, func(r *rig) {
		old, wide := rollout(r)
		r.handOver(0)
		wide.join() // The old member is busy.
		r.handOver(0)
		r.ack(old.gets(0, 3)...)
		r.ack(wide.gets(1, 4)...)
	})
}

// Each wanted message arrives, in order if the group is orderly, and all others are finished.
func TestMembersWithRandomFilters(t *testing.T) {
	for seed := range uint64(40) {
		simulate(t, func(r *rig) {
			dice, ordered := rand.New(rand.NewPCG(seed, 0)), seed%2 == 0
			r.setGroup(func(g *entry.GroupConfig) { g.ConsumeMessageOrderly, g.RetryMax = ordered, -1 })
			tags := make([]byte, 60)
			for i := range tags {
				tags[i] = "abcx"[dice.IntN(4)]
			}
			var members []*filtering
			for i := range 2 + dice.IntN(3) {
				filter := []string{"a", "b", "c", "a||b", "b||c", "*"}[dice.IntN(6)]
				members = append(members, r.member(fmt.Sprint(i), filter, string(tags)))
			}
			r.put("T", 0, len(tags))
			var got, want []int64
			for range 600 {
				m := members[dice.IntN(len(members))]
				req, failed := m.ask(), false
				req.MaxMessages = 1 + dice.Int32N(8)
				for _, x := range m.apply(r.lease(req)) {
					if failed = failed && ordered || dice.IntN(8) == 0; failed {
						r.settle(later, 0, x)
					} else if r.ack(x) {
						got = append(got, x.QueueOffset)
					}
				}
			}
			for offset := range int64(len(tags)) {
				if slices.ContainsFunc(members, func(m *filtering) bool { return m.passes(offset) }) {
					want = append(want, offset)
				}
			}
			if !ordered {
				slices.Sort(got)
			}
			r.check(slices.Equal(got, want), "seed %d: %v, want %v", seed, got, want)
			r.floorIs(int64(len(tags)))
		})
	}
}
