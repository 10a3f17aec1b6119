package judge

import (
	"testing"
	"time"
)

func TestAGroupPausesWhileOneOfItsMessagesWaits(t *testing.T) {
	const busy = "1000 p sent - t-a 1\n3000 c consumed g t-b 1\n6000 c consumed g t-b 2\n"
	for last, want := range map[string]time.Duration{
		"2000 c consumed g t-a 1\n": 3 * time.Second, "8000 c consumed g t-a 1\n": 7 * time.Second, "": 8 * time.Second,
	} {
		j := NewJournal()
		_, err := j.Write([]byte(busy + last))
		got := j.GroupPause(ConsumerGroup{Name: "g", Topic: "t"}, time.Unix(0, 0), time.Unix(9, 0))
		if err != nil || got != want {
			t.Errorf("after %q: got %v, %v, want %v", last, got, err, want)
		}
	}
}
