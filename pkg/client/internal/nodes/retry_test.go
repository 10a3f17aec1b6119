package nodes

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

func TestRetryLastsUntilTheDeadline(t *testing.T) {
	for _, tc := range []struct {
		limit, least, most time.Duration
	}{
		{10 * time.Second, 9900 * time.Millisecond, 10 * time.Second},
		{time.Second, 900 * time.Millisecond, time.Second},
		{-1, 0, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			r := NewRetry[*Node](nil, tc.limit, nil)
			for ; ; r.tries++ {
				pause, ok := r.pause(nil)
				if !ok || !backoff.Sleep(t.Context(), pause) {
					break
				}
			}
			if took := time.Since(began); took < tc.least || took > tc.most {
				t.Errorf("limit %v: given up after %v and %d tries", tc.limit, took, r.tries)
			}
		})
	}
}

func TestNamed(t *testing.T) {
	notLeader := errdefs.New(errdefs.FailedPrecondition, ReasonNotLeader, "x")
	notMaster := errdefs.New(errdefs.FailedPrecondition, ReasonNotMaster, "x")
	for err, want := range map[*errdefs.Error]string{
		notLeader: "", notLeader.With("leader_address", "a:1"): "a:1", notLeader.With("leader_address", "a"): "",
		notMaster: "", notMaster.With("master", "a:1"): "a:1", notMaster.With("leader_address", "a:1"): "",
		ErrNoMaster.With("leader_address", "a:1").With("master", "a:1"): "",
	} {
		if got := Named(err); got != want {
			t.Errorf("%v: %q, want %q", err, got, want)
		}
	}
}
