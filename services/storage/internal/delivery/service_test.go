package delivery

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

func TestDueMessagesCauseAWarningOnlyIfTheyWaitLong(t *testing.T) {
	for refusedFor, want := range map[time.Duration]int{2 * time.Second: 0, 3 * loglevel.WarnAfter: 1} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			due := record.AppendProperty(nil, "TIMER_DELIVER_MS", fmt.Sprint(time.Now().Add(time.Second).UnixMilli()))
			r.put(&store.Message{Topic: plainTopic, Body: []byte("x"), Properties: due})
			r.guard.refuses.Store(true)
			<-time.After(refusedFor)
			synctest.Wait()
			if got := strings.Count(r.logged.String(), "level=WARN"); got != want {
				t.Errorf("%d warnings after %v, want %d", got, refusedFor, want)
			}
		})
	}
}
