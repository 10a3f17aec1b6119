package archtest

import (
	"strings"
	"testing"
)

// TestWhatIsOwedIsCountedForEachGroup holds that nothing decides by the count for all lite groups together, which the
// nodes report only for the tools of release 5.
func TestWhatIsOwedIsCountedForEachGroup(t *testing.T) {
	for _, p := range loadTree(t) {
		for _, f := range p.files {
			name := p.path + "/" + f.name
			if !strings.HasSuffix(name, "_test.go") && strings.Contains(readFile(t, name), ".GetUnclaimedMessages(") {
				t.Errorf("%s reads unclaimed_messages: use each group's unsubscribed_messages", name)
			}
		}
	}
}
