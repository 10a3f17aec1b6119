package mastership

import "time"

// logAgainAfter is how often a text that stays the same is logged.
const logAgainAfter = time.Minute

// logOnce remembers the last text, so that an attempt that fails repeatedly does not fill the log.
type logOnce struct {
	text string
	at   time.Time
}

// ShouldLog reports whether to log text at now, and if so remembers it as logged.
func (t *logOnce) ShouldLog(text string, now time.Time) bool {
	if text == t.text && now.Sub(t.at) < logAgainAfter {
		return false
	}
	t.text, t.at = text, now
	return true
}
