package archiver

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// watchDivergentMasters keeps a warning in the status while another site's history makes restores demand an epoch. It
// makes no request unless a standby has been promoted. It leaves the failures of the bucket to the tasks.
func (s *session) watchDivergentMasters(ctx context.Context) {
	if epochs.GenerationOf(s.epoch.Number) == 0 {
		return
	}
	var next time.Time
	var epochs []archive.Name
	for backoff.Sleep(ctx, s.opts.UploadInterval) {
		shown := s.publishedStatus.Load()
		if shown.warnings[divergentHistory].err == nil && (!shown.progress.isNewestMaster || time.Now().Before(next)) {
			continue
		}
		// `tandemctl archive choose` adds an epoch object, which should end the warning at once.
		present, err := s.listObjects(ctx, archive.KindEpoch)
		if err != nil || slices.Equal(present, epochs) && time.Now().Before(next) {
			continue
		}
		c, err := s.listForDivergence(ctx, present)
		intervals := masterCheckIntervals
		if err == nil {
			if s.warnOfDivergence(c); !c.SpansGenerations() {
				intervals = idleMasterCheckIntervals
			}
		}
		// A long listing is repeated less often, which bounds the rate of requests.
		epochs, next = present, time.Now().Add(time.Duration(intervals*(1+len(c.Names)/pageSize))*s.opts.UploadInterval)
	}
}

// listForDivergence adds the restore points to the epochs. If another site has written one, it also adds the indexes
// and tails of the restore window.
func (s *session) listForDivergence(ctx context.Context, epochs []archive.Name) (archive.Contents, error) {
	points, err := s.listObjects(ctx, archive.KindPoint)
	c, first := archive.Contents{Names: slices.Concat(epochs, points)}, archive.End
	if err != nil || !c.SpansGenerations() {
		return c, err
	}
	for _, p := range points {
		first = min(first, p.From)
	}
	add := func(n archive.Name, _ int64) bool {
		c.Names = append(c.Names, n)
		return true
	}
	if err = s.archive.List(ctx, archive.KindIndex, first, add); err == nil {
		err = s.archive.List(ctx, archive.KindTail, first, add)
	}
	return c, err
}

func (s *session) warnOfDivergence(c archive.Contents) {
	var history epochs.History
	if s.withInventory(func(_ *bucketInventory, l archive.Log) { history = l.History }) != nil {
		return
	}
	var warning failure
	if divergent := c.Rivals(history); len(divergent) > 0 && c.Leads(s.epoch) {
		warning.since = cmp.Or(s.publishedStatus.Load().warnings[divergentHistory].since, time.Now())
		warning.err = archive.ErrAmbiguous.With("other_epoch_id", fmt.Sprintf("%016x", divergent[0].ID)).
			WithMsg("another master has written a second history, so a restore demands --epoch").
			WithRemedy("stop the other master if it still serves; then keep this master's history with "+
				"`tandemctl archive choose --archive URL --epoch %016x`", s.epoch.ID)
	}
	s.mu.Lock()
	defer s.publishAndUnlock()
	s.warnings[divergentHistory] = warning
}
