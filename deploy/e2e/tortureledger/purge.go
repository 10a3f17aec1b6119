package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/pkg/backoff"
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
func (s *scene) purge(ctx context.Context, size purgeSize) error {
	if err := s.found(ctx, s.Bin, fmt.Sprintf("maxLogSize=%dMiB", size.limit)); err != nil {
		return err
	}
	leader, err := s.client.FindLeader(ctx)
	if err != nil {
		return err
	}
	i := slices.Index(s.nodes.Addrs(), leader)
	follower, stopped := s.nodes[(i+1)%copies], s.nodes[(i+2)%copies]
	if err := stopped.Terminate(s.Patience); err != nil {
		return err
	}
	var rates []float64
	var disk, memory float64
	for part := 1; part <= parts; part++ {
		end, began := watchUse(ctx, s.nodes[i], follower), time.Now()
		err := s.stream(ctx, size.entries/parts)
		rates = append(rates, float64(size.entries/parts)/time.Since(began).Seconds())
		d, m := end()
		if err != nil {
			return err
		}
		disk, memory = max(disk, d), max(memory, m)
		fmt.Printf("%9d entries: %7.0f a second; a node has at most %4.0f MiB of files and %3.0f MiB of memory\n",
			size.entries/parts*part, rates[part-1], d, m)
	}
	ratio := rates[parts-1] / rates[0]
	missed := errors.Join(
		goal(disk <= size.mostDisk(), "files: %.0f MiB (at most %.0f)", disk, size.mostDisk()),
		goal(memory <= mostMemory, "memory: %.0f MiB (at most %d)", memory, mostMemory),
		goal(ratio >= leastRate, "rate at the end: %.2f of that at the start (at least %v)", ratio, leastRate))
	if err := s.bringBack(ctx, stopped); err != nil {
		return errors.Join(missed, err)
	}
	follower.Kill()
	missed = errors.Join(missed, s.restart(ctx, follower, "kill -9 of a follower"))
	return errors.Join(missed, s.nodes[i].Terminate(s.Patience), s.restart(ctx, s.nodes[i], "stop of the leader"))
}

// goal prints a figure, and returns it as an error if it misses its goal.
func goal(held bool, format string, args ...any) error {
	fmt.Printf(format+"\n", args...)
	if held {
		return nil
	}
	return fmt.Errorf("missed: "+format, args...)
}

func (s *scene) stream(ctx context.Context, entries int) error {
	var failed error
	body, note := make([]byte, purgeBody), func(o ledger.Outcome) {
		if o.Err != nil {
			failed = o.Err
		}
	}
	err := s.client.Appender(ledger.AppenderOptions{}).Stream(ctx, func(sender *ledger.Sender) (err error) {
		for n := 0; n < entries && err == nil; n++ {
			_, err = sender.Send(ctx, body, note)
		}
		return err
	})
	return errors.Join(err, failed)
}

// watchUse looks at nodes until end, which returns the most that one had of files and of memory, MiB.
func watchUse(ctx context.Context, nodes ...*cluster.Member) (end func() (disk, memory float64)) {
	ctx, cancel := context.WithCancel(ctx)
	var disk, memory float64
	var watcher sync.WaitGroup
	watcher.Go(func() {
		for more := true; more; more = backoff.Sleep(ctx, 100*time.Millisecond) {
			for _, n := range nodes {
				m, _ := cluster.Memory(n.PID(), "RssAnon") // the end of a node fails the appends
				disk, memory = max(disk, folderSize(n.Dir)), max(memory, m)
			}
		}
	})
	return func() (float64, float64) {
		cancel()
		watcher.Wait()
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
func (s *scene) bringBack(ctx context.Context, n *cluster.Member) error {
	bounds, err := s.client.Bounds(ctx, ledger.Linearizable)
	if err != nil {
		return err
	}
	if bounds.GetFirstIndex() == 0 {
		return errors.New("nothing was purged: raise -entries, or lower -limit")
	}
	began := time.Now()
	if err := n.Start(); err != nil {
		return err
	}
	var st *ledger.NodeStatus
	err = s.Await(ctx, "the return of "+n.Name, func() bool {
		st = status(ctx, n)
		return st.GetVoter() && st.GetCommittedIndex() >= bounds.GetCommittedIndex()
	})
	if err == nil {
		fmt.Printf("the stopped follower is back after %.1f s, with the entries %d to %d\n",
			time.Since(began).Seconds(), st.GetFirstIndex(), st.GetLastIndex())
	}
	return err
}

func (s *scene) restart(ctx context.Context, n *cluster.Member, after string) error {
	began := time.Now()
	if err := errors.Join(n.Start(), s.awaitReady(ctx, n)); err != nil {
		return err
	}
	took := time.Since(began)
	return goal(took <= mostRestart, "start after a %s: ready in %.2f s (at most %v)", after, took.Seconds(), mostRestart)
}
