package sends

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

func pass(d time.Duration) { time.Sleep(d) } //nolint:forbidigo // fake time

func TestAllTriesOfASendAreAnsweredWithinItsTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		times, began := &sendDeadlines{clientTimeout: 3 * time.Second}, time.Now()
		r := new(sendRequest)
		r.Command = &frame.Command{Code: wire.SendWithShortNames, Fields: map[string]string{"i": "UNIQ_KEY\x01id"}}
		for try := range 3 {
			deadline, first := times.deadline(r, time.Now())
			if !deadline.After(time.Now()) || deadline.Sub(began) >= times.clientTimeout {
				t.Errorf("try %d ends after %v", try, deadline.Sub(began))
			}
			pass(time.Until(deadline))
			times.recordFailure(r, first)
		}
		pass(time.Second)
		deadline, _ := times.deadline(r, time.Now())
		if time.Until(deadline) != 2500*time.Millisecond || len(times.firstTryTimes) > 0 {
			t.Errorf("a later send of the message gets %v, and %d are kept", time.Until(deadline), len(times.firstTryTimes))
		}
	})
}
