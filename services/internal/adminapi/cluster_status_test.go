package adminapi

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/client/admin"
)

func TestStatusCallsReadTheNoticesInTurn(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const readTime = 400 * time.Millisecond
		var served atomic.Int32
		var calls sync.WaitGroup
		turn, begin := make(chan struct{}, 1), time.Now()
		for range 8 {
			calls.Go(func() {
				reader := statusReader{patience: time.Second, noticeTurn: turn}
				reader.refreshNotices(t.Context(), func(context.Context) ([]admin.ConsumerNotice, error) {
					<-time.After(readTime)
					return []admin.ConsumerNotice{{}}, nil
				})
				served.Add(int32(len(reader.notices)))
			})
		}
		calls.Wait()
		if took := time.Since(begin); served.Load() != 3 || took != 3*readTime {
			t.Errorf("%d calls got notices within %v; want the three whose turn comes in the first second", served.Load(), took)
		}
	})
}
