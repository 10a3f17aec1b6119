package failover

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// history is what a checker found.
type history struct {
	bad   rig.Violations
	reads int
}

// check waits until a healed cluster without writers is in sync, ends the readers and checks the history.
func (h *history) check(ctx context.Context, c *group, puts *rig.Puts, rd *reading) {
	end, _ := c.inSync(ctx)
	var img judge.Image
	for id, n := range c.Nodes {
		var got judge.Image
		must.In(n.Name, func() { got = puts.Read(ctx, c.message(id), queues) })
		found, _ := got.CheckPuts(n.Name, puts.All)
		h.bad.AddFindings(found)
		if id == 0 {
			img = got
		} else if !slices.EqualFunc(img, got, slices.Equal[[]judge.Shown]) {
			h.bad.Add("%s: its queues show other messages than the queues of n0", n.Name)
		}
	}
	h.checkBytes(ctx, c, end)
	h.checkWaiters(ctx, c)
	h.bad.Try(func() { rd.end(ctx, img) })
	for _, r := range rd.all {
		h.checkReader(r, img)
	}
}

// checkReader holds what one reader saw against what is there.
func (h *history) checkReader(r *reader, img judge.Image) {
	for _, b := range r.bad {
		h.bad.Add("%s: %s", r.name, b)
	}
	for _, seen := range r.seen {
		h.reads += len(seen)
	}
	h.bad.AddFindings(img.CheckReader(r.name, r.seen))
}

// checkBytes compares checksums and files of all nodes.
func (h *history) checkBytes(ctx context.Context, c *group, end int64) {
	var sums []uint32
	from := c.retained(end)
	for id := range c.Nodes { // a log that was longer before a truncation begins later
		if st, err := c.admin(id).Status(ctx, &storagev1.StatusRequest{}); err == nil && c.logSize > 0 {
			from = max(from, st.GetWatermarks().GetFirstOffset())
		}
	}
	for id, n := range c.Nodes {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		req := &storagev1.ChecksumRequest{FromOffset: from, ToOffset: end, StretchSize: 64 << 10}
		r := must.Get(c.admin(id).Checksum(ctx, req))
		must.Get(c.admin(id).FlushNow(ctx, &storagev1.FlushNowRequest{}))
		cancel()
		if id == 0 {
			sums = r.GetChecksums()
		} else if !slices.Equal(sums, r.GetChecksums()) {
			h.bad.Add("%s: the checksums of the log up to %d differ from those of n0", n.Name, end)
		}
	}
	for _, n := range c.Nodes[1:] {
		h.bad.Try(func() { must.Dof(rig.CompareStores(c.Nodes[0].Dir, n.Dir, from, end), "n0 and %s", n.Name) })
	}
}
