package delivery

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// TestAnEarlyRollbackOfACheckIsAskedForAgain has a sender whose own outcome never arrives. Its checker answers with a
// rollback while it finds no row.
func TestAnEarlyRollbackOfACheckIsAskedForAgain(t *testing.T) {
	for name, c := range map[string]struct {
		rowAfter  time.Duration
		delivered int
	}{
		"a slow transaction":   {9 * time.Second, 1},
		"a failed transaction": {time.Hour, 0},
	} {
		// The answer may reach the master before the report that the check has reached its producer, or after it.
		for _, answerTime := range []time.Duration{0, 100 * time.Millisecond} {
			t.Run(fmt.Sprint(name, ", ", answerTime), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					r := newRig(t)
					checks := r.playChecks(c.rowAfter, answerTime)
					if want := []string{"1 at the sender after 6s", "1 at the sender after 36s"}; !slices.Equal(checks, want) {
						t.Errorf("the checks are %q, want %q", checks, want)
					}
					delivered := 0
					r.records(0, func(v *record.View) {
						if string(v.Topic) == plainTopic {
							delivered++
						}
					})
					if open := r.service.Status().Halves; delivered != c.delivered || open != 0 {
						t.Errorf("%d messages are delivered, want %d; %d are open", delivered, c.delivered, open)
					}
				})
			})
		}
	}
}

// playChecks puts a half message, lets two producers answer its checks for five minutes, and returns the checks.
func (r *rig) playChecks(rowAfter, answerTime time.Duration) (checks []string) {
	m := store.Message{Topic: plainTopic, Body: []byte("x")}
	for name, value := range map[string]string{"TRAN_MSG": "true", "PGROUP": rigGroup, "TANDEM_PRODUCER": "the sender"} {
		m.Properties = record.AppendProperty(m.Properties, name, value)
	}
	id, began := r.put(&m).Ticket.Handle(), time.Now()
	answer := func() {
		e := Ending{ID: id, Group: rigGroup, Checked: true, May: func(string) error { return nil }}
		e.Commit = time.Since(began) >= rowAfter
		if _, err := r.service.End(r.t.Context(), e); err != nil {
			r.t.Error(err)
		}
	}
	ctx, cancel := context.WithTimeout(r.t.Context(), 5*time.Minute)
	defer cancel()
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, producer := range []string{"the sender", "another"} {
		wg.Go(func() {
			checker := Checker{ID: producer, Groups: []string{rigGroup}, MarksAnswers: true}
			_ = r.service.Serve(ctx, checker, nil, func(c *Check) error {
				if c == nil { // the stream is open
					return nil
				}
				mu.Lock()
				defer mu.Unlock()
				checks = append(checks, fmt.Sprintf("%d at %s after %v", c.Number, producer, time.Since(began).Round(time.Second)))
				if answerTime == 0 {
					answer()
				} else {
					time.AfterFunc(answerTime, answer)
				}
				return nil
			})
		})
	}
	wg.Wait()
	synctest.Wait()
	return checks
}
