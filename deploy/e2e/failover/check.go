package failover

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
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
	var log, units map[string][]byte
	for id, n := range c.Nodes {
		l := logFiles(n.Dir, from, end)
		u := rig.QueueUnits(n.Dir, from)
		if id == 0 {
			log, units = l, u
			continue
		}
		h.same(n.Name, "log file", log, l)
		h.same(n.Name, "queue", units, u)
	}
}

func (h *history) same(name, what string, want, got map[string][]byte) {
	for k, b := range want {
		if !bytes.Equal(b, got[k]) {
			h.bad.Add("%s: %s %s has other bytes than on n0 (%d, %d)", name, what, k, len(got[k]), len(b))
		}
	}
	for k := range got {
		if _, ok := want[k]; !ok {
			h.bad.Add("%s: %s %s is not on n0", name, what, k)
		}
	}
}

// logFiles returns the files of a log between two offsets.
func logFiles(store string, from, end int64) map[string][]byte {
	dir := filepath.Join(store, "commitlog")
	files := must.Get(os.ReadDir(dir))
	out := map[string][]byte{}
	for _, f := range files {
		base := must.Get(strconv.ParseInt(f.Name(), 10, 64))
		if base < from || base >= end {
			continue // about to be removed, or made ahead
		}
		b := must.Get(os.ReadFile(filepath.Join(dir, f.Name())))
		out[f.Name()] = b[:min(int64(len(b)), end-base)]
	}
	return out
}
