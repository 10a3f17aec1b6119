package loglevel

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyALastingFailureIsAWarning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var f FailureTracker
		expect := func(after time.Duration, reason string, want slog.Level) {
			t.Helper()
			<-time.After(after)
			if got := f.Failed(reason); got != want {
				t.Errorf("the level is %v, want %v", got, want)
			}
		}
		expect(0, "a", slog.LevelDebug)
		if f.Worked() {
			t.Error("the end of a start is logged as a recovery")
		}
		expect(time.Hour, "a", slog.LevelInfo)
		expect(WarnAfter-1, "b", slog.LevelDebug)
		expect(1, "b", slog.LevelWarn)
		expect(time.Hour, "b", slog.LevelDebug)
		expect(0, "c", slog.LevelWarn)
		if !f.Worked() || f.Worked() {
			t.Error("the recovery is not logged exactly once")
		}
		expect(0, "c", slog.LevelInfo)
		expect(WarnAfter, "c", slog.LevelWarn)
	})
}
