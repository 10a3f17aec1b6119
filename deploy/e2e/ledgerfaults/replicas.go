package ledgerfaults

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
)

// storeReplica is a process of kvserver.
type storeReplica struct {
	*faults.Process
	dir   string
	links []*faults.Link // to each member
}

// storeScene is three replicas of a key-value store on a group.
type storeScene struct {
	*rig.Run
	group    *group
	apps     *cluster.Launcher // of the replicas, so that healing the group starts none of them
	replicas []*storeReplica
	load     *storeLoad
	happened tally // faults whose effect was seen
}

// longestStoreScene keeps the snapshots small. Purges become rarer as they grow, and the faults wait for purges.
const longestStoreScene = 150 * time.Second

// playReplicas plays all faults once, and again until so much time has passed. A recovery ends the scene.
func playReplicas(ctx context.Context, r *rig.Run, duration time.Duration) {
	r.Say("seed %d", rig.Flags.Seed)
	s := &storeScene{Run: r, apps: r.Launcher("replicas")}
	s.start(ctx)
	defer s.load.http.CloseIdleConnections()
	defer s.load.Cancel()
	s.load.start(ctx)
	s.awaitCommands(ctx)
	local := s.readBehindACut(ctx)
	random := rand.New(rand.NewPCG(rig.Flags.Seed, 0))
	for end, more := time.Now().Add(min(duration, longestStoreScene)), true; more; more = time.Now().Before(end) {
		s.playFaults(ctx, random)
	}
	s.moveAway(ctx, random.IntN(copies))
	s.overload(ctx, random.IntN(copies))
	s.release(ctx)
	s.fillDisk(ctx)
	s.changeMembers(ctx, random.IntN(copies)) // last, because the links between the members fit less exactly then
	s.load.Stop()
	s.compareStates(ctx)
	s.judge(local)
	s.loseAppliedCommands(ctx)
}

func (s *storeScene) start(ctx context.Context) {
	s.apps.Bin = s.Root
	must.Get(cluster.Output(ctx, "", "go", "build", "-o", s.Root+"/", "./deploy/e2e/ledgerfaults/kvserver"))
	s.group = newGroup(ctx, s.Launcher("ledger"), shortTimes, oneDiskGroup)
	transport := &http.Transport{MaxIdleConnsPerHost: storeCallers}
	s.load = &storeLoad{began: s.Began, http: &http.Client{Transport: transport}}
	for i := range copies {
		name, addr := fmt.Sprint("r", i), s.apps.Addr()
		r := &storeReplica{dir: filepath.Join(s.apps.Dir, name)}
		var members []string
		for j := range copies { // each replica begins with another member
			link := must.Get(s.apps.Link(s.group.nodes[(i+j)%copies].Addr))
			r.links, members = append(r.links, link), append(members, link.Addr())
		}
		r.Process = s.apps.Process("kvserver", name, "listen="+addr, "dir="+r.dir, "ledger="+strings.Join(members, ","))
		r.Settings = append(r.Settings, s.group.KeySettings()...)
		s.replicas, s.load.addrs = append(s.replicas, r), append(s.load.addrs, addr)
	}
	must.Do(s.apps.Heal())
}

// awaitCommands waits until each replica has answered some more commands.
func (s *storeScene) awaitCommands(ctx context.Context) {
	for i := range copies {
		s.awaitCommandsAt(ctx, i)
	}
	must.Do(s.group.Deaths())
}

func (s *storeScene) awaitCommandsAt(ctx context.Context, id int) {
	applied := &s.load.applied[id]
	enough := applied.Load() + 2*storeCallers
	must.Do(s.apps.Await(ctx, "commands at "+s.replicas[id].Name, func() bool { return applied.Load() >= enough }))
}

// command makes a put with a new id at a replica.
func (s *storeScene) command(ctx context.Context, at int, key, value string) (q request, previous string) {
	q = request{verb: kvPut, key: key, value: value}
	q.id, _, _ = s.load.insist(ctx, at, request{verb: "id"})
	previous, _, known := s.load.do(ctx, at, q)
	must.Hold(known, "the new command %q is forgotten", q.id)
	return q, previous
}

// readBehindACut changes a key while r0 is cut off, and reads it there in both ways. It returns the local read, which
// the history does not get.
func (s *storeScene) readBehindACut(ctx context.Context) porcupine.Operation {
	l, get, peek := s.load, request{verb: kvGet, key: "cut"}, request{verb: kvPeek, key: "cut"}
	s.command(ctx, 1, get.key, "old")
	l.askOnly(ctx, 0, get)
	s.replicas[0].cut()
	s.command(ctx, 1, get.key, "new")
	call := l.now()
	local := porcupine.Operation{Input: peek, Call: call, Output: l.askOnly(ctx, 0, peek), Return: l.now()}
	l.do(ctx, 0, get) // r0 must leave it to another replica, or show the new value
	must.Do(s.apps.Heal())
	s.awaitCommands(ctx)
	return local
}

func (r *storeReplica) cut() {
	for _, link := range r.links {
		link.Cut()
	}
}

func (r *storeReplica) wipe() {
	r.Kill()
	must.Do(os.RemoveAll(r.dir))
}

// compareStates holds the replicas against each other, and adds a read of each key to the history.
func (s *storeScene) compareStates(ctx context.Context) {
	call := s.load.now()
	states := make([]map[string]string, copies)
	var differ []string
	for i, r := range s.replicas {
		must.Do(json.Unmarshal([]byte(s.load.askOnly(ctx, i, request{verb: "all"})), &states[i]))
		if !maps.Equal(states[i], states[0]) {
			differ = append(differ, r.Name)
		}
	}
	s.None(fmt.Sprintf("replicas that end with another state than r0's %d keys", len(states[0])), differ)
	keys := maps.Clone(states[0])
	for _, part := range byKey(s.load.ops) { // a key that all replicas have lost is read too
		keys[part[0].Input.(request).key] = "" //nolint:errcheck // as it was recorded
	}
	for key := range keys {
		get := request{verb: kvGet, key: key}
		s.load.record(porcupine.Operation{Input: get, Output: states[0][key], Call: call, Return: s.load.now()})
	}
}

func (s *storeScene) judge(local porcupine.Operation) {
	l := s.load
	got := checkStore(l.ops)
	s.Check(fmt.Sprintf("porcupine on %d operations", len(l.ops)), got, string(porcupine.Ok), got == porcupine.Ok)
	got = checkStore(append(slices.Clip(l.ops), local))
	s.Check("the same with a local read behind a cut", got, string(porcupine.Illegal), got == porcupine.Illegal)
	s.None("calls without an answer, and repetitions with another one", l.bad)
	s.Check("commands that another replica had to answer", l.retried.Load(), "> 0", l.retried.Load() > 0)
	s.Check("commands that were answered twice", l.repeated.Load(), "> 0", l.repeated.Load() > 0)
	s.Note("commands that were forgotten", "%d", l.forgotten.Load())
	for _, f := range slices.Concat(memberFaults(), replicaFaults(), []storeFault{{name: membersChanged}}) {
		n := s.happened.counts[f.name]
		s.Check(f.name, n, "> 0", n > 0)
	}
}
