package failover

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"io"
	"log"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
)

var layouts = flag.String("layout", "3,5,witness,mutual", "the layouts that scenes run on")

// cpu bounds the scenes that run side by side, so that their pauses are not waits for the CPU.
var cpu = semaphore.NewWeighted(8)

// play plays a scene in the subtests FORM/LAYOUT.
func play(t *testing.T, s scene) {
	t.Parallel()
	if s.on == nil {
		s.on = groups
	}
	rig.Forms(t, func(t *testing.T, form cluster.Form) {
		for name := range strings.SplitSeq(*layouts, ",") {
			y := layout(name)
			if !slices.Contains(allLayouts, y) {
				t.Fatalf("there is no layout %q; there are %v", y, allLayouts)
			}
			if slices.Contains(s.on, y) && (!testing.Short() || y == s.ci) {
				t.Run(name, func(t *testing.T) { playOn(t, s, form, y) })
			}
		}
	})
}

func playOn(t *testing.T, s scene, form cluster.Form, y layout) {
	t.Parallel()
	rig.Play(t, func(ctx context.Context, r *rig.Run) {
		r.Form, s.layout = form, y
		if s.separate {
			if form == cluster.Broker {
				t.Skip("a broker's config sync does not fail alone")
			}
			r.Form, s.configSync = cluster.Services, true
		}
		share := int64(1)
		if s.configSync && rig.Flags.Slack == 0 { // it has at least twice the processes
			share = 2
		}
		must.Do(cpu.Acquire(ctx, share))
		r.Cleanup(func() { cpu.Release(share) })
		o := &outcome{}
		err := must.Try(func() { stage(ctx, r, s, o) })
		if errors.Is(err, faults.ErrNoDisk) { // also in CI, which need not run as root
			t.Skip(err)
		}
		o.report(r)
		must.Do(err)
	})
}

// stage plays a scene on a fresh cluster.
func stage(ctx context.Context, r *rig.Run, s scene, o *outcome) {
	s.copies, s.flush = s.layout.nodes(), cmp.Or(s.flush, "SYNC_FLUSH")
	s.required = s.copies / 2
	s.syncTimeout = pick(syncTimeout, shortSyncTimeout)
	c := newGroup(ctx, r.KeyedLauncher(), s.settings)
	file := must.Get(os.Create(filepath.Join(r.Root, "faults.log")))
	t := newTrial(c, o, log.New(io.MultiWriter(file, os.Stdout), r.Name+": ", log.Lmicroseconds|log.Lmsgprefix))
	t.ctx, t.abort = context.WithCancelCause(ctx)
	defer t.abort(nil)
	if s.layout == mutual {
		t.addNeighbour(r.KeyedLauncher("neighbour"))
	} else if s.layout == witnessed && !s.plain {
		t.startWitness("witness")
	}
	t.start()
	t.perform(s)
	must.Do(file.Close())
}

func (o *outcome) report(r *rig.Run) {
	seconds := func(times []time.Duration, percent int) float64 { return rig.Percentile(times, percent).Seconds() }
	r.Note("steps; changes of the master", "%d; %d", len(o.pauses), o.changes)
	r.Note("time without a master: p50; longest", "%.2f s; %.2f s", seconds(o.pauses, 50), seconds(o.pauses, 100))
	r.Note("longest pause of a producer; of a reader", "%.2f s; %.2f s", o.producers.Seconds(), o.readers.Seconds())
	if p := o.classicPauses; len(p) > 0 {
		r.Note("pause of sends at a proxy: p50; p95; longest", "%.2f s; %.2f s; %.2f s",
			seconds(p, 50), seconds(p, 95), seconds(p, 100))
	}
	r.Note("confirmed puts; reads", "%d; %d", o.confirmed, o.reads)
	r.None("violations", o.bad)
}
