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
		mayFail bool
		want    []Check
	}{
		"duplicates in order":      {[]RushedSend{ok, ok}, []int{0, 1, 0, 1}, false, nil},
		"an excused failure":       {[]RushedSend{failed, ok}, []int{1, 0}, true, nil},
		"a failure":                {[]RushedSend{failed, ok}, []int{1}, false, []Check{Noticed}},
		"an overtaken send":        {[]RushedSend{ok, ok}, []int{1, 0, 1}, true, []Check{Reordered}},
		"a deposed master's sends": {[]RushedSend{slowSlave, ok}, []int{1}, true, []Check{Lost}},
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
