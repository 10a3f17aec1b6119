package app

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/offline"
)

// TestCheckCountsWhatIsAlike: people get some of each kind and the number of others, programs get all.
func TestCheckCountsWhatIsAlike(t *testing.T) {
	t.Parallel()
	for _, json := range []bool{false, true} {
		var out strings.Builder
		p := printer{out: &out, json: json}
		for i := range 93217 {
			f := check.Finding{Kind: check.UnitStray, Harmless: i%2 == 0, Topic: "T", QueueOffset: int64(i), Detail: "it points behind the end of the log"}
			if err := p.finding(f); err != nil {
				t.Fatal(err)
			}
		}
		if err := p.report("/s", offline.Report{}, 0); err != nil {
			t.Fatal(err)
		}
		want := 2*(maxPerGroup+1) + 1
		if json {
			want = 93217 + 1
		}
		if lines := strings.Count(out.String(), "\n"); lines != want {
			t.Errorf("JSON %t: %d lines, want %d", json, lines, want)
		}
		if !json && (!strings.Contains(out.String(), "DAMAGE  unit    and 46598 more of T; -json has all\n") || !strings.Contains(out.String(), "note    unit    and 46599 more; -json has all\n")) {
			t.Error(out.String())
		}
	}
}
