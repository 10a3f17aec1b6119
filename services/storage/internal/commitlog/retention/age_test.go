package retention

import (
	"strings"
	"testing"
	"time"
)

func TestAClockThatIsAheadRemovesNothing(t *testing.T) {
	inWorld(t, Policy{MaxAge: 72 * time.Hour}, func(t *testing.T, w *world) {
		group := AgeEvidence{RoleUnknown: true}
		w.opts.AgeEvidence = func() AgeEvidence { return group }
		w.after(t, 100*time.Hour, 0, "")
		group = AgeEvidence{PeerTime: time.Now().Add(-90 * time.Hour)}
		w.after(t, 0, 0, ReasonClocksDiffer)
		if s := w.State(); s.HeldBytes != 900 || !strings.Contains(s.Remedy, "90h") {
			t.Errorf("%+v", s)
		}
		w.used = 9900 // Only a full disk overrules the second clock.
		w.after(t, 0, 100, ReasonClocksDiffer)
		w.used, group.PeerTime = 1000, time.Now().Add(-clockTolerance)
		w.after(t, releaseTime, 900, "")
	})
}

func TestASlaveWithoutItsMastersClockGoesByTheLog(t *testing.T) {
	inWorld(t, Policy{MaxAge: 7 * time.Hour}, func(t *testing.T, w *world) {
		group := AgeEvidence{HasUpstream: true}
		w.opts.AgeEvidence = func() AgeEvidence { return group }
		w.after(t, 100*time.Hour, 200, "") // The last file was begun in the hour 9.
		group.UpstreamFirstOffset = 500
		w.after(t, 0, 500, "")
	})
}

func TestAnUpstreamWhoseClockIsAheadRemovesNothingHere(t *testing.T) {
	inWorld(t, Policy{MaxAge: 72 * time.Hour}, func(t *testing.T, w *world) {
		w.opts.AgeEvidence = func() AgeEvidence {
			return AgeEvidence{PeerTime: time.Now().Add(100 * time.Hour), HasUpstream: true, UpstreamFirstOffset: 900}
		}
		w.after(t, 73*time.Hour, 100, "")
	})
}
