package ledgerfaults

import (
	"context"
	"math/rand/v2"
	"os"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
)

// storeFault is a fault of the scene replicas. It returns when its effect was seen and it is undone, or else it fails.
type storeFault struct {
	name string
	play func(s *storeScene, ctx context.Context, replica int)
}

const membersChanged = "a member is removed, wiped and added"

func memberFaults() []storeFault {
	return []storeFault{
		{"kill -9 of the leader", unseat(kill)},
		{"kill -9 of all members", unseat(killAll)},
		{"a partition that holds the leader's links", unseat(isolate)},
		{"a partition that cuts the leader's links", unseat(cutOff)},
	}
}

func replicaFaults() []storeFault {
	return []storeFault{
		{"kill -9 of all replicas", (*storeScene).killReplicas},
		{"a killed replica is overtaken by a purge, and restores", overtake((*storeReplica).Kill)},
		{"a cut-off replica is overtaken by a purge, and restores", overtake((*storeReplica).cut)},
		{"a wiped replica restores from the purged log", overtake((*storeReplica).wipe)},
	}
}

// playFaults plays each fault of the replicas together with one of the members.
func (s *storeScene) playFaults(ctx context.Context, random *rand.Rand) {
	ofMembers, ofReplicas := memberFaults(), replicaFaults()
	order := random.Perm(len(ofMembers))
	for i, j := range random.Perm(len(ofReplicas)) {
		pair, id := []storeFault{ofMembers[order[i]], ofReplicas[j]}, random.IntN(copies)
		s.Say("%s; %s (r%d)", pair[0].name, pair[1].name, id)
		both, ctx := errgroup.WithContext(ctx)
		for _, f := range pair {
			both.Go(func() error {
				return must.Try(func() {
					must.In(f.name, func() { f.play(s, ctx, id) })
					s.awaitCommands(ctx)
					s.happened.count(f.name)
				})
			})
		}
		must.Do(both.Wait())
	}
}

// leading waits for a leader of a term after this one.
func (s *storeScene) leading(ctx context.Context, after int64) (id int, term int64) {
	must.Do(s.group.Await(ctx, "a leader", func() (ok bool) {
		id, term, ok = s.group.leader(ctx)
		return ok && term > after
	}))
	return id, term
}

// unseat returns a fault that lasts until the group has a leader of a later term.
func unseat(kind faultKind) func(*storeScene, context.Context, int) {
	return func(s *storeScene, ctx context.Context, away int) {
		c := s.group
		leader, term := s.leading(ctx, 0)
		switch kind {
		case kill:
			c.nodes[leader].Kill()
		case killAll:
			c.kill(ctx, fault{Kind: killAll, Lasts: c.most}, leader)
		default:
			c.disturb(fault{Kind: kind}, leader)
		}
		s.leading(ctx, term)
		for i := 1; i < copies; i++ { // the replicas must work without the old leader, unless the other fault has them
			s.awaitCommandsAt(ctx, (away+i)%copies)
		}
		c.heal()
	}
}

func (s *storeScene) killReplicas(context.Context, int) {
	faults.Kill(s.replicas[0].Process, s.replicas[1].Process, s.replicas[2].Process)
	must.Do(s.apps.Heal())
}

// overtake returns a fault that keeps a replica away until all members have purged the next entry that it needs. It can
// then go on only with a snapshot from the log, which must also know the commands that it has missed.
func overtake(keepAway func(*storeReplica)) func(*storeScene, context.Context, int) {
	return func(s *storeScene, ctx context.Context, id int) {
		other := (id + 1) % copies
		keepAway(s.replicas[id])
		missed, previous := s.command(ctx, other, "missed", "first")
		s.command(ctx, other, missed.key, "second")
		var end int64
		s.awaitMembers(ctx, "an answer of each member", func(st *ledgerv1.StatusResponse) bool {
			end = max(end, st.GetLastIndex())
			return true
		})
		s.awaitMembers(ctx, "a purge", func(st *ledgerv1.StatusResponse) bool { return st.GetFirstIndex() > end })
		must.Do(s.apps.Heal())
		s.load.askOnly(ctx, id, request{verb: kvGet})
		s.load.repeat(ctx, id, missed, previous)
		s.load.do(ctx, id, request{verb: kvGet, key: missed.key})
	}
}

// awaitMembers waits until all members answer with a status that ok accepts.
func (s *storeScene) awaitMembers(ctx context.Context, what string, ok func(*ledgerv1.StatusResponse) bool) {
	must.Do(s.apps.Await(ctx, what, func() bool {
		return !slices.ContainsFunc(s.group.statuses(ctx), func(st *ledgerv1.StatusResponse) bool {
			return st == nil || !ok(st)
		})
	}))
}

func (s *storeScene) changeMembers(ctx context.Context, id int) {
	s.Say("%s (n%d)", membersChanged, id)
	must.Do((&replacement{c: s.group, id: id}).finish(ctx, restTime))
	s.awaitCommands(ctx)
	s.happened.count(membersChanged)
}

// loseAppliedCommands recovers the group from a member that lacks a command which all replicas have applied. r0 runs
// meanwhile, and r1 is down until the new log is longer than the old one. r2 is wiped, as the guide says, and goes on.
func (s *storeScene) loseAppliedCommands(ctx context.Context) {
	const byRecovery = "stopped by a recovery"
	c, l, lost := s.group, s.load, request{verb: kvGet, key: "lost"}
	s.Say("a recovery loses what the replicas have applied")
	s.command(ctx, 0, lost.key, "kept")
	c.atRest(ctx)
	c.nodes[0].Kill()
	s.command(ctx, 0, lost.key, "lost")
	for i, r := range s.replicas {
		must.Hold(l.askOnly(ctx, i, lost) == "lost", "%s has not applied the command", r.Name)
	}
	l.askOnly(ctx, 1, request{verb: "snapshot"}) // so that r1's folder has the command
	s.replicas[1].Kill()
	s.replicas[2].wipe()
	leader, _ := s.leading(ctx, 0)
	end := must.Get(c.admin(leader).Status(ctx, &ledgerv1.StatusRequest{})).GetLastIndex()
	for _, n := range c.nodes[1:] {
		n.Kill()
		must.Do(os.RemoveAll(n.Dir))
	}
	s.replicas[0].Excuse(true)
	must.Get(cluster.Output(ctx, "", c.nodes[0].Command("recover", "-use-peers", "-yes").Args...))
	c.heal()
	s.awaitStop(ctx, s.replicas[0], "a running replica", byRecovery)

	must.Do(s.replicas[2].Start())
	got := l.askOnly(ctx, 2, lost)
	s.Check("the value at a wiped replica after the recovery", got, "kept", got == "kept")
	for c.atRest(ctx) <= end {
		s.command(ctx, 2, lost.key, "later")
	}
	s.replicas[1].Excuse(true)
	must.Do(s.replicas[1].Start())
	s.awaitStop(ctx, s.replicas[1], "a replica that was down", byRecovery)
}

// awaitStop waits until a replica has ended by itself, and checks its last words.
func (s *storeScene) awaitStop(ctx context.Context, r *storeReplica, who, cause string) {
	must.Do(s.apps.Await(ctx, "the end of "+who, func() bool { return r.PID() == 0 }))
	lines := strings.Split(strings.TrimSpace(string(must.Get(os.ReadFile(r.Log)))), "\n")
	last := lines[len(lines)-1]
	s.Say("%s: %s", r.Name, last)
	named := strings.Contains(last, cause)
	s.Check(who+" is "+cause, named, "true", named)
}
