package mastership

import "time"

// logAgainAfter is how often a text that stays the same is logged.
const logAgainAfter = time.Minute

// repeatLogLimiter remembers the last text, so that an attempt that fails repeatedly does not fill the log.
type repeatLogLimiter struct {
	lastText string
	loggedAt time.Time
}

// ShouldLog reports whether to log text at now, and if so remembers it as logged.
func (t *repeatLogLimiter) ShouldLog(text string, now time.Time) bool {
	if text == t.lastText && now.Sub(t.loggedAt) < logAgainAfter {
		return false
	}
	t.lastText, t.loggedAt = text, now
	return true
}
