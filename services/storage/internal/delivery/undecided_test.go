package delivery

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// newDefaultRig has no limit of checks, a short retention, and one half message.
func newDefaultRig(t *testing.T) *rig {
	r := newRig(t)
	r.stop()
	r.change = func(o *Options) { o.MaxChecks, o.MaxAge = 0, time.Minute }
	r.start()
	m := store.Message{Topic: plainTopic, Body: []byte("x")}
	m.Properties = record.AppendProperty(record.AppendProperty(nil, "TRAN_MSG", "true"), "PGROUP", rigGroup)
	r.put(&m)
	return r
}

// ignoreChecks lets a producer take checks without an answer, and returns the pauses between them.
func (r *rig) ignoreChecks(d time.Duration) (pauses []time.Duration) {
	ctx, cancel := context.WithTimeout(r.t.Context(), d)
	defer cancel()
	var last time.Time
	_ = r.service.Serve(ctx, Checker{ID: "p", Groups: []string{rigGroup}}, nil, func(c *Check) error {
		if c != nil && !last.IsZero() {
			pauses = append(pauses, time.Since(last).Round(time.Second))
		}
		if c != nil {
			last = time.Now()
		}
		return nil
	})
	return pauses
}

// commitUndecided expects that the status names the half message, and commits it by what the status says.
func (r *rig) commitUndecided() {
	synctest.Wait()
	s := r.service.Status()
	if s.Undecided != 1 || len(s.OldestUndecided) != 1 || s.OldestUndecided[0].Topic != plainTopic {
		r.t.Fatalf("%+v", s)
	}
	u := s.OldestUndecided[0]
	commit := Ending{ID: u.ID, Group: u.Group, Commit: true, May: func(string) error { return nil }}
	_, err := r.service.End(r.t.Context(), commit)
	r.must(err)
	r.must(r.service.catchUp(r.t.Context(), r.service.shownTerm.Load()))
	if s := r.service.Status(); s.Undecided+s.Halves != 0 || len(s.OldestUndecided) > 0 {
		r.t.Errorf("after the commit: %+v", s)
	}
}

func TestAnUndecidedTransactionIsCheckedAtGrowingIntervals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newDefaultRig(t)
		pauses := r.ignoreChecks(5 * time.Hour)
		if len(pauses) < 25 || pauses[13] != rigCheckInterval || pauses[17] <= pauses[16] ||
			pauses[len(pauses)-1] != time.Hour {
			t.Errorf("the pauses are %v", pauses)
		}
		r.stop()
		r.start()
		if pauses := r.ignoreChecks(3 * time.Minute); len(pauses) != 3 || pauses[1] != 45*time.Second {
			t.Errorf("after a restart, the pauses are %v", pauses)
		}
		r.commitUndecided()
	})
}

func TestATransactionWithoutProducersOutlastsItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newDefaultRig(t)
		<-time.After(7 * time.Minute)
		if s := r.service.Status(); s.Undecided != 0 {
			t.Errorf("within the time of the usual checks: %+v", s)
		}
		<-time.After(2 * time.Minute)
		end := r.log.End()
		r.must(r.service.Move(t.Context(), end, 1<<20))
		if floor, err := r.service.Floor(t.Context(), 0); err != nil || floor < end {
			t.Errorf("the transaction holds the log from %d on: %v", floor, err)
		}
		r.commitUndecided()
	})
}
