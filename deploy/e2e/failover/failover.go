package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/faults"
	"github.com/tandemlog/tandem/pkg/backoff"
)

// release1 is the commit of the first release.
const release1 = "495fd2d"

// failover is a run of scenes.
type failover struct {
	*rig.Run
	scenes, layouts       string
	parallel              int
	short, noisy, verbose bool

	began  time.Time
	oldBin string

	mu       sync.Mutex // of these, which are by the titles of scenes
	running  map[string]*trial
	outcomes map[string]*outcome
}

func (s scene) title() string { return s.name + "/" + string(s.layout) }

// choose returns the scenes on these layouts of a list of names, each with or without a layout.
func choose(list string, layouts []layout, short bool) (chosen []scene, err error) {
	words := strings.FieldsFunc(list, func(r rune) bool { return r == ',' })
	known, names := []string{"all"}, []string{"all"}
	for _, s := range allScenes() {
		if s.on == nil {
			s.on = groups
		}
		for _, s.layout = range s.on {
			if !slices.Contains(layouts, s.layout) {
				continue
			}
			known, names = append(known, s.name, s.title()), append(names, s.name)
			if slices.Contains(words, s.name) || slices.Contains(words, s.title()) ||
				slices.Contains(words, "all") && (!short || s.ci == s.layout) {
				chosen = append(chosen, s)
			}
		}
	}
	for _, w := range words {
		if !slices.Contains(known, w) {
			return nil, fmt.Errorf("there is no scene %q on the layouts %v; there are: %s",
				w, layouts, strings.Join(slices.Compact(names), ", "))
		}
	}
	return chosen, nil
}

func (f *failover) run(ctx context.Context) {
	layouts := must.Get(chooseLayouts(f.layouts))
	scenes := must.Get(choose(f.scenes, layouts, f.short))
	if slices.ContainsFunc(scenes, func(s scene) bool { return s.old }) {
		fmt.Println("building release 1,", release1)
		f.oldBin = must.Get(cluster.BuildCommit(ctx, filepath.Join(f.Root, release1), release1, "storage", "configsync"))
	}
	f.began, f.running, f.outcomes = time.Now(), map[string]*trial{}, map[string]*outcome{}
	fmt.Printf("%d scenes\n", len(scenes))
	var shown rig.Load
	shown.Go(ctx, f.showProgress)
	f.playAll(ctx, scenes)
	shown.Cancel()
	must.Do(ctx.Err())
	f.table(scenes)
}

// playAll plays scenes in their order, several at a time.
func (f *failover) playAll(ctx context.Context, scenes []scene) {
	var all sync.WaitGroup
	defer all.Wait()
	size := int64(max(f.parallel, 1))
	places := semaphore.NewWeighted(size)
	for _, s := range scenes {
		// A scene with config sync has at least twice the processes, and the pauses shall not be waits for the CPU.
		needed := int64(1)
		if (s.separate || s.configSync) && !f.noisy {
			needed = min(2, size)
		}
		if places.Acquire(ctx, needed) != nil {
			return
		}
		all.Go(func() {
			defer places.Release(needed)
			o := &outcome{}
			switch err := must.Try(func() { f.stage(ctx, s, o) }); {
			case ctx.Err() != nil:
				return
			case errors.Is(err, faults.ErrNoDisk):
				o.skipped = faults.ErrNoDisk.Error() // err has a second line, which would break the table
			case err != nil:
				o.bad.Add("%v", err)
			}
			f.finish(s, o)
		})
	}
}

// stage plays a scene on a fresh cluster.
func (f *failover) stage(ctx context.Context, s scene, o *outcome) {
	s.copies, s.flush = s.layout.nodes(), cmp.Or(s.flush, "ASYNC_FLUSH")
	s.required = s.copies / 2
	s.syncTimeout = syncTimeout
	if f.short && s.ci != "" {
		s.syncTimeout = shortSyncTimeout
	}
	if s.old {
		// A broker's storage takes its topics from config sync, so a group that becomes brokers has that from the start.
		s.release1, s.configSync = f.oldBin, f.Form != cluster.Services
	}
	l := f.Launcher(s.title())
	defer l.Close() //nolint:errcheck // the removal of the folder reports a disk that is still mounted
	if s.separate {
		if l.Form == cluster.Broker {
			o.skipped = "a broker's config sync does not fail alone"
			return
		}
		l.Form, s.configSync = cluster.Services, true
	}
	must.Do(os.MkdirAll(l.Dir, 0o755))
	c := newGroup(ctx, l, s.settings)
	file := must.Get(os.Create(filepath.Join(l.Dir, "faults.log")))
	t := newTrial(c, o, log.New(file, s.title()+" ", log.Lmicroseconds))
	t.short, t.noisy = f.short, f.noisy
	if f.verbose {
		t.log.SetOutput(io.MultiWriter(file, os.Stdout))
	}
	t.ctx, t.abort = context.WithCancelCause(ctx)
	defer t.abort(nil)
	if s.layout == mutual {
		second := f.Launcher(s.title(), "neighbour")
		defer second.Close() //nolint:errcheck // it has no disk
		t.addNeighbour(second)
	} else if s.layout == witnessed && !s.plain {
		t.startWitness("witness")
	}
	t.start()
	f.mu.Lock()
	f.running[s.title()] = t
	f.mu.Unlock()
	t.perform(s)
	must.Do(file.Close())
}

func (f *failover) showProgress(ctx context.Context) {
	for backoff.Sleep(ctx, 30*time.Second) {
		f.mu.Lock()
		var parts []string
		for _, title := range slices.Sorted(maps.Keys(f.running)) {
			parts = append(parts, fmt.Sprintf("%s (%d)", title, f.running[title].masterCount()-1))
		}
		fmt.Printf("%4.0f s  running (changes of the master): %s\n", time.Since(f.began).Seconds(), strings.Join(parts, ", "))
		f.mu.Unlock()
	}
}

func (f *failover) finish(s scene, o *outcome) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.running, s.title())
	f.outcomes[s.title()] = o
	fmt.Printf("%4.0f s  %-22s %s\n", time.Since(f.began).Seconds(), s.title(), o.verdict())
	o.bad.Print()
}

func (o *outcome) verdict() string {
	if o.skipped != "" {
		return "NOT RUN: " + o.skipped
	}
	return o.bad.Verdict()
}

// table prints the outcomes and fails unless everything held.
func (f *failover) table(scenes []scene) {
	fmt.Println("\n                                       no master, s   longest pause, s")
	fmt.Println("scene/layout           steps changes     p50     max  producer  reader   PUT_OK    reads")
	bad := 0
	for _, s := range scenes {
		o := f.outcomes[s.title()]
		fmt.Printf("%-22s %5d %7d %7.2f %7.2f %9.2f %7.2f %8d %8d  %s\n", s.title(), len(o.pauses), o.changes,
			rig.Percentile(o.pauses, 50).Seconds(), rig.Percentile(o.pauses, 100).Seconds(),
			o.producers.Seconds(), o.readers.Seconds(), o.confirmed, o.reads, o.verdict())
		if p := o.classicPauses; len(p) > 0 {
			fmt.Printf("  sends at a proxy have paused for %.2f s (p50), %.2f s (p95) and %.2f s (max)\n",
				rig.Percentile(p, 50).Seconds(), rig.Percentile(p, 95).Seconds(), rig.Percentile(p, 100).Seconds())
		}
		bad += len(o.bad)
	}
	must.Hold(bad == 0, "%d violations", bad)
	fmt.Printf("FAILOVER OK (%.0f s)\n", time.Since(f.began).Seconds())
}
