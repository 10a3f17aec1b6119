package judge

import (
	"slices"
	"testing"
)

func TestOverlappingSends(t *testing.T) {
	ok, slowSlave, failed := RushedSend{Stored: true, Confirmed: true}, RushedSend{Stored: true}, RushedSend{}
	for name, tc := range map[string]struct {
		sends   []RushedSend
		queue   []int
		mayFail int
		want    []Check
	}{
		"a duplicate":              {[]RushedSend{ok, ok}, []int{0, 1, 1}, 0, []Check{StoredTwice}},
		"an excused failure":       {[]RushedSend{failed, ok}, []int{1, 0}, 1, nil},
		"a later failure":          {[]RushedSend{ok, failed}, []int{0}, 1, []Check{Noticed}},
		"an overtaken send":        {[]RushedSend{ok, ok}, []int{1, 0}, 0, []Check{Reordered}},
		"a deposed master's sends": {[]RushedSend{slowSlave, ok}, []int{1}, 2, []Check{Lost}},
	} {
		var got []Check
		for _, f := range CheckRush(tc.sends, tc.queue, tc.mayFail) {
			got = append(got, f.Check)
		}
		if !slices.Equal(got, tc.want) {
			t.Errorf("%s: the checks %v fail, want %v", name, got, tc.want)
		}
	}
}
