package atomictime

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestATimeKeepsItsMonotonicReading(t *testing.T) {
	var shared Time
	now := time.Now()
	shared.Store(now)
	if got := shared.Load(); !got.Equal(now) || !strings.Contains(got.String(), " m=") {
		t.Errorf("stored %v, loaded %v", now, got)
	}
	if shared.Store(time.Time{}); !shared.Load().IsZero() {
		t.Errorf("the zero time has become %v", shared.Load())
	}
}

func TestASimulatedClockIsKeptExactly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var shared Time
		shared.Store(time.Now())
		<-time.After(time.Hour)
		if passed := time.Since(shared.Load()); passed != time.Hour {
			t.Errorf("%v have passed", passed)
		}
	})
}
