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

func TestAClockThatWasSetBackHoldsNoDelayLevel(t *testing.T) {
	for _, restarts := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			r := newRig(t)
			put := func(level string) {
				r.put(&store.Message{Topic: plainTopic, Body: []byte("x"), Properties: []byte("DELAY\x01" + level + "\x02")})
			}
			waitsAfter := func(d time.Duration, want int64) {
				t.Helper()
				<-time.After(d)
				if synctest.Wait(); r.service.Status().Levels != want {
					t.Fatalf("with a restart: %v; %d messages wait, want %d", restarts, r.service.Status().Levels, want)
				}
			}
			r.clockAhead.Store(int64(time.Hour))
			put("3") // 10 s
			put("5") // 1 min
			if r.clockAhead.Store(0); restarts {
				r.stop()
				r.start()
			}
			waitsAfter(5*time.Second, 2)
			put("3")
			waitsAfter(4*time.Second, 3)
			waitsAfter(3*time.Second, 2) // The message from after the step keeps its own time.
			waitsAfter(4*time.Second, 1)
			waitsAfter(43*time.Second, 1)
			waitsAfter(3*time.Second, 0)
		})
	}
}

func TestADelayLevelIsCappedAgainAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t)
		for _, ahead := range []time.Duration{time.Hour, 0} {
			r.clockAhead.Store(int64(ahead))
			r.put(&store.Message{Topic: plainTopic, Body: []byte("x"), Properties: []byte("DELAY\x013\x02")}) // 10 s
			<-time.After(2 * time.Second)
		}
		r.stop()
		r.start()
		<-time.After(25 * time.Second)
		if synctest.Wait(); r.service.Status().Levels != 0 {
			t.Errorf("%d messages still wait", r.service.Status().Levels)
		}
	})
}
