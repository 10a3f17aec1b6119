package ledgerfaults

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/rights"
)

const copies = 3

// timing of elections.
type timing struct{ least, most, heartbeat time.Duration }

var (
	// shipped is what a ledger has by default.
	shipped = timing{time.Second, 2 * time.Second, 200 * time.Millisecond}
	// shortTimes sees elections within a round's faults.
	shortTimes = timing{400 * time.Millisecond, 800 * time.Millisecond, 80 * time.Millisecond}
)

// group is three nodes, the links between them and connections to each.
type group struct {
	*cluster.Launcher
	timing
	nodes cluster.Ledger
	links cluster.Mesh
	conns []*grpc.ClientConn
	disk  *faults.Disk // It is nil if no disk can be filled.

	earlier     []*faults.Process // the nodes of a group that had the same addresses; one runs at a time
	earlierLast int64             // their last entry

	folders sync.RWMutex // no node is started while a folder is wiped, or an earlier node has its address
}

// groupKind says what a group has besides its nodes. A disk that can be filled is only there if one may be mounted.
type groupKind int

const (
	plainGroup    groupKind = iota
	torturedGroup           // There was an earlier group, and n0 has a disk that can be filled.
	oneDiskGroup            // All nodes share a disk that can be filled.
)

// newGroup starts three nodes, with files so small that rounds fill several, and waits until they have a leader. The
// group ends with its launcher.
func newGroup(ctx context.Context, l *cluster.Launcher, t timing, kind groupKind) *group {
	must.Do(l.SetKeys(rights.NewKey()))
	dir, tortured := l.Dir, kind == torturedGroup
	if kind == oneDiskGroup {
		dir = filepath.Join(dir, "disk")
	}
	c := &group{Launcher: l, timing: t, nodes: l.Ledger(dir, "group=torture",
		"mappedFileSizeForEntryData=256KiB", "mappedFileSizeForEntryIndex=32KiB", fmt.Sprint("minElectionTimeout=", t.least),
		fmt.Sprint("maxElectionTimeout=", t.most), fmt.Sprint("heartBeatTimeInterval=", t.heartbeat))}
	if tortured {
		dir = c.nodes[0].Dir
	}
	if kind != plainGroup {
		if disk, err := l.Mount(dir, faults.SmallDisk); !errors.Is(err, faults.ErrNoDisk) {
			c.disk = must.Get(disk, err)
		}
	}
	c.links = must.Get(l.Mesh(c.nodes.Addrs()))
	c.nodes.Route(c.links)
	for _, n := range c.nodes {
		c.conns = append(c.conns, must.Get(l.Dial(n.Addr)))
	}
	if tortured {
		c.foundEarlier(ctx)
	}
	must.Do(l.Bootstrap(ctx, c.nodes))
	c.atRest(ctx)
	return c
}

// restTime is how long the nodes may take to come to rest once nothing is in their way.
const restTime = 2 * time.Minute

var resting = wait.Limit{Patience: restTime, Pause: 20 * time.Millisecond}

func (c *group) ledger(id int) ledgerv1.LedgerServiceClient {
	return ledgerv1.NewLedgerServiceClient(c.conns[id])
}

func (c *group) admin(id int) ledgerv1.LedgerAdminServiceClient {
	return ledgerv1.NewLedgerAdminServiceClient(c.conns[id])
}

// statuses asks all nodes at once; nil for those that do not answer in time.
func (c *group) statuses(ctx context.Context) []*ledgerv1.StatusResponse {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	all := make([]*ledgerv1.StatusResponse, copies)
	var wg sync.WaitGroup
	for id := range c.nodes {
		wg.Go(func() {
			if st, err := c.admin(id).Status(ctx, &ledgerv1.StatusRequest{}); err == nil {
				all[id] = st
			}
		})
	}
	wg.Wait()
	return all
}

// leader returns the leader of the newest term, false without one.
func (c *group) leader(ctx context.Context) (id int, term int64, ok bool) {
	for i, st := range c.statuses(ctx) {
		if st.GetRole() == ledgerv1.Role_ROLE_LEADER && st.GetTerm() > term {
			id, term, ok = i, st.GetTerm(), true
		}
	}
	return id, term, ok
}

// awaitLeader waits until a leader of a later term is there.
func (c *group) awaitLeader(ctx context.Context, after int64) (id int, term int64, ok bool) {
	for {
		if id, term, ok = c.leader(ctx); ok && term > after {
			return id, term, true
		}
		if !backoff.Sleep(ctx, 10*time.Millisecond) {
			return 0, 0, false
		}
	}
}

// heal undoes all faults.
func (c *group) heal() {
	if c.disk != nil {
		must.Do(c.disk.Free())
	}
	must.Do(c.Heal())
}

// atRest waits until all nodes have the same log and know all of it to be committed, and returns the last index. No client may append
// meanwhile.
func (c *group) atRest(ctx context.Context) int64 {
	return c.settled(ctx, func(st, first *ledgerv1.StatusResponse) bool {
		return st.GetLastIndex() == first.GetLastIndex() && st.GetCommittedIndex() == st.GetLastIndex()
	}).GetLastIndex()
}

// purged waits until all logs begin at the highest floor of any node, and returns it.
func (c *group) purged(ctx context.Context) int64 {
	return c.settled(ctx, func(st, first *ledgerv1.StatusResponse) bool {
		return st.GetFloor() == first.GetFloor() && st.GetFirstIndex() == st.GetFloor()
	}).GetFloor()
}

// settled waits until one node leads, all others follow it closely as voters, and ok accepts the status of each beside
// the status of the first node, which it returns.
func (c *group) settled(
	ctx context.Context, ok func(st, first *ledgerv1.StatusResponse) bool,
) *ledgerv1.StatusResponse {
	var all []*ledgerv1.StatusResponse
	must.Do(resting.For(ctx, "nodes at rest after everything was healed", func(ctx context.Context) error {
		all = c.statuses(ctx)
		why := c.unsettled(all)
		for id, st := range all {
			if why == "" && !ok(st, all[0]) {
				why = fmt.Sprintf("%s: %v", c.nodes[id].Name, st)
			}
		}
		if why == "" {
			return nil
		}
		must.Do(c.Deaths())
		must.Do(c.Heal()) // a node that ended on a full disk is started again
		return errors.New(why)
	}))
	for _, n := range c.nodes {
		n.Excuse(false)
	}
	must.Do(c.Deaths())
	return all[0]
}

// closely is a lag that a follower has while it follows.
const closely = 1000

// unsettled says what keeps the nodes from being a group, or nothing.
func (c *group) unsettled(all []*ledgerv1.StatusResponse) string {
	leaders := 0
	for id, st := range all {
		switch {
		case st == nil:
			return c.nodes[id].Name + " does not answer"
		case !st.GetVoter() || st.GetLeader() == "" || st.GetTerm() != all[0].GetTerm():
			return fmt.Sprintf("%s: %v", c.nodes[id].Name, st)
		case st.GetRole() != ledgerv1.Role_ROLE_LEADER:
			continue
		}
		leaders++
		for _, f := range st.GetFollowers() {
			if f.GetState() != ledgerv1.PushState_PUSH_STATE_APPEND || f.GetLag() > closely || f.GetLearner() {
				return fmt.Sprintf("%s: %v", c.nodes[id].Name, st)
			}
		}
	}
	if leaders != 1 {
		return fmt.Sprintf("%d nodes lead", leaders)
	}
	return ""
}

// inspect ends all nodes in order and has each folder checked.
func (c *group) inspect(ctx context.Context) {
	must.Do(c.Stop())
	for _, n := range c.nodes {
		out, err := cluster.Output(ctx, "", n.Bin, "check", n.Dir)
		must.Hold(err == nil, "%w\n%s", err, out)
	}
}
