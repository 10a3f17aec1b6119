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

// watchRivals keeps a note in the status while another site's history makes restores demand an epoch. It makes no
// request unless a standby has been promoted. It leaves the failures of the bucket to the tasks.
func (s *session) watchRivals(ctx context.Context) {
	if epochs.GenerationOf(s.epoch.Number) == 0 {
		return
	}
	var next time.Time
	var epochs []archive.Name
	for backoff.Sleep(ctx, s.o.Interval) {
		shown := s.shown.Load()
		if shown.notes[rivalHistory].err == nil && (!shown.progress.leads || time.Now().Before(next)) {
			continue
		}
		// An operator's choice adds an epoch object, and should end the note at once.
		present, err := s.names(ctx, archive.KindEpoch)
		if err != nil || slices.Equal(present, epochs) && time.Now().Before(next) {
			continue
		}
		c, err := s.listForRivals(ctx, present)
		intervals := checkEvery
		if err == nil {
			if s.noteRivals(c); !c.SpansGenerations() {
				intervals = idleCheckEvery
			}
		}
		// A long listing is repeated less often, which bounds the rate of requests.
		epochs, next = present, time.Now().Add(time.Duration(intervals*(1+len(c.Names)/pageSize))*s.o.Interval)
	}
}

// listForRivals adds the points to the epochs, and the log of the restore window if another site has a point in it.
func (s *session) listForRivals(ctx context.Context, epochs []archive.Name) (archive.Contents, error) {
	points, err := s.names(ctx, archive.KindPoint)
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
	if err = s.objects.List(ctx, archive.KindIndex, first, add); err == nil {
		err = s.objects.List(ctx, archive.KindTail, first, add)
	}
	return c, err
}

func (s *session) noteRivals(c archive.Contents) {
	var history epochs.History
	if s.look(func(_ *knowledge, l archive.Log) { history = l.History }) != nil {
		return
	}
	var note failure
	if rivals := c.Rivals(history); len(rivals) > 0 && c.Leads(s.epoch) {
		note.since = cmp.Or(s.shown.Load().notes[rivalHistory].since, time.Now())
		note.err = archive.ErrAmbiguous.With("other_epoch_id", fmt.Sprintf("%016x", rivals[0].ID)).
			WithMsg("another master has written a second history, so a restore demands --epoch").
			WithRemedy("stop the other master if it still serves; then keep this master's history with "+
				"`tandemctl archive choose --archive URL --epoch %016x`", s.epoch.ID)
	}
	s.mu.Lock()
	defer s.unlock()
	s.notes[rivalHistory] = note
}
