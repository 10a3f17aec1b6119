package object

import (
	"maps"
	"testing"
	"time"
)

func TestParseTopics(t *testing.T) {
	const table = `{"other":{1:2},"topicConfigTable":{"a":{"perm":6,"attributes":{"x":"1","reserve.time":"2"}},
		"b":{"attributes":null},"c":{"attributes":{"reserve.time":"soon"}},"d":{"attributes":{"reserve.time":3}}}}`
	got, err := ParseTopics([]byte(table))
	if want := (map[string]time.Duration{"a": 2 * time.Hour, "b": 0, "c": 0, "d": 3 * time.Hour}); err != nil || !maps.Equal(got, want) {
		t.Errorf("%v, %v", got, err)
	}
	for _, cut := range []string{"", table[:len(table)-1]} {
		if _, err := ParseTopics([]byte(cut)); err == nil {
			t.Errorf("a table of %d bytes was read", len(cut))
		}
	}
}
