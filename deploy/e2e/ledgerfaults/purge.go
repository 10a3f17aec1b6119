package ledgerfaults

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

// Goals of the scene purge.
const (
	purgeBody   = 200 // bytes
	parts       = 10  // of the entries, each with a line of progress
	mostMemory  = 256 // MiB of a node, without mapped files
	leastRate   = 0.9 // of the last part to the first one
	mostRestart = 2 * time.Second
)

// purgeSize is how many entries go through a log of how many MiB.
type purgeSize struct{ entries, limit int }

// mostDisk is what the README allows a folder, MiB: the limit and two files of an eighth of it, 32 bytes of index for
// each entry and three files of it, and the keys.
func (p purgeSize) mostDisk() float64 {
	const index, keys = 32. / (48 + purgeBody), 16
	limit := float64(p.limit)
	file := max(limit/8, 8)
	return (limit+2*file)*(1+index) + 3*file*20/128 + keys
}

// purge appends many times what the log may hold, while one follower is stopped.
func (s *scene) purge(ctx context.Context, size purgeSize) {
	s.found(ctx, s.Bin, fmt.Sprintf("maxLogSize=%dMiB", size.limit))
	leader := must.Get(s.client.FindLeader(ctx))
	i := slices.Index(s.nodes.Addrs(), leader)
	follower, stopped := s.nodes[(i+1)%copies], s.nodes[(i+2)%copies]
	must.Do(stopped.Terminate(s.Patience))
	var rates []float64
	var disk, memory float64
	for part := 1; part <= parts; part++ {
		end, began := watchUse(ctx, s.nodes[i], follower), time.Now()
		s.stream(ctx, size.entries/parts)
		rates = append(rates, float64(size.entries/parts)/time.Since(began).Seconds())
		d, m := end()
		disk, memory = max(disk, d), max(memory, m)
		fmt.Printf("%9d entries: %7.0f a second; a node has at most %4.0f MiB of files and %3.0f MiB of memory\n",
			size.entries/parts*part, rates[part-1], d, m)
	}
	ratio := rates[parts-1] / rates[0]
	s.Check("purge: MiB of files", int(disk), fmt.Sprintf("<= %.0f", size.mostDisk()), disk <= size.mostDisk())
	s.Check("purge: MiB of memory", int(memory), fmt.Sprint("<= ", mostMemory), memory <= mostMemory)
	s.Check("purge: rate at the end, of the rate at the start", fmt.Sprintf("%.2f", ratio),
		fmt.Sprint(">= ", leastRate), ratio >= leastRate)
	s.bringBack(ctx, stopped)
	follower.Kill()
	s.restart(ctx, follower, "kill -9 of a follower")
	must.Do(s.nodes[i].Terminate(s.Patience))
	s.restart(ctx, s.nodes[i], "stop of the leader")
}

func (s *scene) stream(ctx context.Context, entries int) {
	var failed error
	body, note := make([]byte, purgeBody), func(o ledger.Outcome) { failed = cmp.Or(failed, o.Err) }
	must.Do(s.client.Appender(ledger.AppenderOptions{}).Stream(ctx, func(sender *ledger.Sender) (err error) {
		for n := 0; n < entries && err == nil; n++ {
			_, err = sender.Send(ctx, body, note)
		}
		return err
	}))
	must.Do(failed)
}

// watchUse looks at nodes until end, which returns the most that one had of files and of memory, MiB.
func watchUse(ctx context.Context, nodes ...*cluster.Member) (end func() (disk, memory float64)) {
	var disk, memory float64
	var watcher rig.Load
	watcher.Repeat(ctx, 100*time.Millisecond, func(context.Context) {
		for _, n := range nodes {
			m, _ := cluster.Memory(n.PID(), "RssAnon") // the end of a node fails the appends
			disk, memory = max(disk, folderSize(n.Dir)), max(memory, m)
		}
	})
	return func() (float64, float64) {
		watcher.Cancel()
		return disk, memory
	}
}

// folderSize is in MiB. It leaves out files that are removed meanwhile.
func folderSize(dir string) (size float64) {
	_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			size += float64(info.Size()) / (1 << 20)
		}
		return nil
	})
	return size
}

// bringBack starts a follower whose log ends before the others' begins, and waits until it has their last entry.
func (s *scene) bringBack(ctx context.Context, n *cluster.Member) {
	bounds := must.Get(s.client.Bounds(ctx, ledger.Linearizable))
	must.Hold(bounds.GetFirstIndex() != 0, "nothing was purged: raise -entries, or lower -limit")
	began := time.Now()
	must.Do(n.Start())
	var st *ledger.NodeStatus
	must.Do(s.Await(ctx, "the return of "+n.Name, func() bool {
		st = status(ctx, n)
		return st.GetVoter() && st.GetCommittedIndex() >= bounds.GetCommittedIndex()
	}))
	fmt.Printf("the stopped follower is back after %.1f s, with the entries %d to %d\n",
		time.Since(began).Seconds(), st.GetFirstIndex(), st.GetLastIndex())
}

func (s *scene) restart(ctx context.Context, n *cluster.Member, after string) {
	began := time.Now()
	must.Do(n.Start())
	s.awaitReady(ctx, n)
	s.Within("purge: start to ready after a "+after, time.Since(began), mostRestart)
}
