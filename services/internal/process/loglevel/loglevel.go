package loglevel

import (
	"log/slog"
	"sync"
	"time"
)

// WarnAfter is how long a failure may last without a warning. A start or a planned change of the master takes less.
const WarnAfter = 5 * time.Second

// FailureTracker follows the attempts at one task. The zero value is ready, and is safe for concurrent use.
type FailureTracker struct {
	mu               sync.Mutex
	hasEverSucceeded bool
	warnAt           time.Time // when to warn; zero while the task works
	warned           bool
	warnedReason     string // the reason in the last warning
}

// Failed records a failed attempt, and returns the level of its log line. That is Info if the attempt before it has
// worked, Warn once after WarnAfter and at each later change of the reason, and otherwise Debug.
func (f *FailureTracker) Failed(reason string) slog.Level {
	return f.FailedWithWarnDelay(WarnAfter, reason)
}

// FailedWithWarnDelay is Failed with another delay of the warning. The delay at the first failed attempt counts, but
// zero warns at once.
func (f *FailureTracker) FailedWithWarnDelay(delay time.Duration, reason string) slog.Level {
	f.mu.Lock()
	defer f.mu.Unlock()
	begins := f.warnAt.IsZero()
	if begins {
		f.warnAt = time.Now().Add(delay)
	}
	switch {
	case (delay == 0 || !time.Now().Before(f.warnAt)) && (!f.warned || reason != f.warnedReason):
		f.warned, f.warnedReason = true, reason
		return slog.LevelWarn
	case begins && f.hasEverSucceeded:
		return slog.LevelInfo
	}
	return slog.LevelDebug
}

// Worked records a success, and reports whether it ends a failure that was logged above Debug.
func (f *FailureTracker) Worked() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	logged := f.warned || f.hasEverSucceeded && !f.warnAt.IsZero()
	f.hasEverSucceeded, f.warnAt, f.warned = true, time.Time{}, false
	return logged
}
