package rocketmq

import (
	"testing"
	"time"
)

func TestReserveTime(t *testing.T) {
	const refused = -1
	for text, want := range map[string]time.Duration{
		"1": time.Hour, "8760": 8760 * time.Hour, "-1": 0, "2562047": 2562047 * time.Hour, "2562048": Forever,
		"9223372036854775807": Forever, "9223372036854775808": refused, "0": refused, "-2": refused, "1.5": refused,
		"3d": refused, "": refused,
	} {
		err := TopicAttributes().Check(AttributeReserveTime, text)
		if got := ReserveTime(DeadLetterPrefix+"g", text); got != max(want, 0) || (err != nil) != (want == refused) {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	if got := ReserveTime(TopicSchedule, "1"); got != 0 {
		t.Errorf("a topic of the system is kept for %v", got)
	}
}
