package rocketmq

import (
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/units"
)

// Names and limits of Tandem's deduplication, which RocketMQ keeps without obeying them.
const (
	// AttributeDedupWindow is the time within which a topic stores a repeated send once.
	AttributeDedupWindow = "dedup.window"
	// MinDedupWindow is the shortest window other than 0.
	MinDedupWindow = time.Second
	// MaxDedupWindow is the longest window.
	MaxDedupWindow = time.Hour
	// FieldDedupSince notes in a topic's entry when it got its window, in milliseconds since 1970.
	FieldDedupSince = "tandemDedupSince"
	// PropertyDedupKey is an application's own name for a message in a topic with a window.
	PropertyDedupKey = "DEDUP_KEY"
	// MaxDedupKey bounds its value, bytes.
	MaxDedupKey = 255
	// PropertySentOnBy names the producer group that has sent a received message on to a topic with a window.
	PropertySentOnBy = "TANDEM_SENT_ON_BY"
)

// ParseDedupWindow reads the value of AttributeDedupWindow. 0 means that there is no window.
func ParseDedupWindow(text string) (time.Duration, error) {
	const remedy = "write a duration from 1s to 1h, such as 2m, or 0 for no window"
	d, err := units.ParseDuration(text)
	switch {
	case err != nil:
		return 0, errdefs.Invalid("attributes", "%s=%.64q is no duration", AttributeDedupWindow, text).WithRemedy(remedy)
	case d != 0 && (d < MinDedupWindow || d > MaxDedupWindow):
		return 0, errdefs.Invalid("attributes", "%s=%.64q is out of range", AttributeDedupWindow, text).WithRemedy(remedy)
	}
	return d, nil
}

// StoredDedupWindow returns a valid value of AttributeDedupWindow in the form that is stored, which is Go's. It returns
// any other value unchanged.
func StoredDedupWindow(text string) string {
	if d, err := ParseDedupWindow(text); err == nil && !isGoDuration(text) {
		return d.String()
	}
	return text
}

func isGoDuration(text string) bool {
	_, err := time.ParseDuration(text)
	return err == nil
}

// TakesDedupWindow reports whether a topic can have a window. Retries and dead letters keep their ids on purpose.
func TakesDedupWindow(topic string) bool {
	return !strings.HasPrefix(topic, RetryPrefix) && !strings.HasPrefix(topic, DeadLetterPrefix) &&
		!IsInternalTopic(topic)
}

// DedupWindow returns the window in force for a topic whose attribute has that value: 0 unless both are valid.
func DedupWindow(topic, text string) time.Duration {
	if text == "" || !TakesDedupWindow(topic) || !isGoDuration(text) {
		return 0
	}
	d, _ := ParseDedupWindow(text) // an earlier release has stored any value
	return d
}
