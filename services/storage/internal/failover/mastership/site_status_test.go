package mastership

import (
	"testing"
	"time"
)

type emptyLog struct{ Log }

func (emptyLog) End() int64 { return 0 }

func TestAStandbyIsLateOnlyIfItFallsBehind(t *testing.T) {
	const written = 100 // bytes a second
	for copied, want := range map[int64]string{written: "", written / 2: "STANDBY_LATE", 0: "STANDBY_LATE"} {
		now, r := time.Now(), &remoteNode{}
		r.state.Site.Address = "dr:1"
		for second := range int64(100) {
			now = now.Add(time.Second)
			r.lag.observe(now, (second+1)*written, second*copied)
		}
		r.answeredAt = now
		sites := &SiteController{log: emptyLog{}, state: &State{}}
		if got, _ := sites.diagnoseRemote(r, now.Sub(r.lag.caughtUpAt)); got != want {
			t.Errorf("a standby that copies %d bytes a second: %q, want %q", copied, got, want)
		}
	}
}
