package delivery

import (
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/tandemlog/tandem/services/storage/internal/store"
)

func TestEachTransactionOfAGroupHasItsOwnOutcome(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, halves := newRig(t), map[string]store.Result{}
		for _, body := range []string{"first", "rolled back", "foreign", "last"} {
			halves[body] = r.send(plainTopic, body, halfProperties)
		}
		foreign, last := endingOf(halves["foreign"], true), endingOf(halves["last"], true)
		foreign.Group = "another"
		if ended, err := r.service.End(t.Context(), foreign, last); !errors.Is(err, ErrWrongGroup) || len(ended) > 0 {
			t.Errorf("a group whose first ending is refused ends with %v, %v", ended, err)
		}
		synctest.Wait()
		r.wantBodies(plainTopic, false)

		ended, err := r.service.End(t.Context(), endingOf(halves["first"], true),
			endingOf(halves["rolled back"], false), foreign, endingOf(halves["rolled back"], true), last, last)
		if want := []bool{true, false, false, true, true}; err != nil || !slices.Equal(ended, want) {
			t.Errorf("the further transactions have ended: %v, want %v; error: %v", ended, want, err)
		}
		synctest.Wait()
		r.wantBodies(plainTopic, false, "first", "last")
	})
}

func TestOrdinaryEndingsShareOneWriteAndKeepTheirOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		half := func(body string) store.Result { return r.send(plainTopic, body, halfProperties) }
		first, second, rolledBack, last := half("first"), half("second"), half("rolled back"), half("last")
		synctest.Wait()
		appendsBefore := r.guard.appends.Load()
		ended, err := r.service.End(t.Context(), endingOf(second, true),
			endingOf(first, true), endingOf(rolledBack, false), endingOf(last, true), endingOf(rolledBack, true))
		if want := []bool{true, true, true, false}; err != nil || !slices.Equal(ended, want) {
			t.Errorf("the further transactions have ended: %v, want %v; error: %v", ended, want, err)
		}
		if appends := r.guard.appends.Load() - appendsBefore; appends != 1 {
			t.Errorf("the endings have taken %d writes", appends)
		}
		synctest.Wait()
		r.wantBodies(plainTopic, false, "second", "first", "last")
	})
}

func TestEndingsWhoseSharedWriteIsRefusedStayOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		first := endingOf(r.send(plainTopic, "first", halfProperties), true)
		last := endingOf(r.send(plainTopic, "last", halfProperties), true)
		r.guard.refuses.Store(true)
		if ended, err := r.service.End(t.Context(), first, last); err == nil || len(ended) > 0 {
			t.Errorf("a refused write ends with %v, %v", ended, err)
		}
		r.guard.refuses.Store(false)
		if ended, err := r.service.End(t.Context(), first, last); err != nil || !slices.Equal(ended, []bool{true}) {
			t.Errorf("the repeated call ends with %v, %v", ended, err)
		}
		synctest.Wait()
		r.wantBodies(plainTopic, false, "first", "last")
	})
}

func TestAnAnswerToACheckMayNameTheTopicAsItsGroup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		answer := endingOf(r.send(plainTopic, "forwarded", halfProperties), true)
		answer.Group = plainTopic
		if _, err := r.service.End(t.Context(), answer); !errors.Is(err, ErrWrongGroup) {
			t.Errorf("a commit that answers no check ends with %v", err)
		}
		answer.Checked = true
		if _, err := r.service.End(t.Context(), answer); err != nil {
			t.Errorf("the answer to a check ends with %v", err)
		}
		synctest.Wait()
		r.wantBodies(plainTopic, false, "forwarded")
	})
}
