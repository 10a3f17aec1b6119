package archtest

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// accountants are the harnesses that account for messages.
const accountants = "archive demo internal/harness internal/steady interop kubernetes scale sim torture " +
	"tortureledger tortureproxy waiting"

// harnessMechanisms exist once below deploy/e2e. Each has a pattern that gives a second one away, and its owners.
var harnessMechanisms = []struct {
	what    string
	pattern *regexp.Regexp
	owners  string
}{
	{"parses the clients' history", regexp.MustCompile(`case "(un)?sent"|scan\(.*&millis`), "internal/judge"},
	{
		"has its own rule for lost, skipped, repeated or reordered messages",
		regexp.MustCompile(`Findingf\(judge\.(Lost|Skipped|StoredTwice|Repeated|Reordered)\b`), "internal/judge",
	},
	// The simulation imitates the decisions of the real clients, and bench has a server that answers at once.
	{"has its own classic client", regexp.MustCompile(`\.Opaque\b`), "internal/light sim/apps bench"},
}

func TestHarnessesShareTheirMechanisms(t *testing.T) {
	for _, p := range loadTree(t) {
		name, isHarness := strings.CutPrefix(p.path, harnesses+"/")
		if !isHarness {
			continue
		}
		judged := false
		for _, f := range p.files {
			if f.test {
				continue
			}
			judged = judged || slices.Contains(f.imports, module+"/"+harnesses+"/internal/judge")
			text := readFile(t, p.path+"/"+f.name)
			for _, m := range harnessMechanisms {
				if !slices.Contains(strings.Fields(m.owners), name) && m.pattern.MatchString(text) {
					t.Errorf("%s/%s %s; that belongs in %s", p.path, f.name, m.what, m.owners)
				}
			}
		}
		if !judged && slices.Contains(strings.Fields(accountants), name) {
			t.Errorf("%s accounts for messages without package judge", p.path)
		}
	}
}
