package archtest

import (
	"regexp"
	"strings"
	"testing"
)

// TestConfigSyncHasOneReplica holds that only package replica goes through the peers and waits for their copies.
func TestConfigSyncHasOneReplica(t *testing.T) {
	users := regexp.MustCompile(`^services/configsync/internal/(role|accounts|coordinator|rpc|snapshot|lite|pullers|resend)\b`)
	forbidden := map[*regexp.Regexp]string{
		regexp.MustCompile(`range (slices\.\w+\()?([\w.]+\.(Peers|OtherSite|Silent\(\))|peers|silent)[ ,)]`): "ask the peers through a replica.Poll",
		regexp.MustCompile(`\b(awaitPeers|awaitCopy|hearing)\b|\*term\) confirm\(`):                          "wait through Replica.Await",
		regexp.MustCompile(`\.(SendAcks|ConfirmsTables)\b|\.NoteTables\(`):                                   "add a row to the rules of package replica",
	}
	for _, p := range loadTree(t) {
		for _, f := range p.files {
			name := p.path + "/" + f.name
			if !users.MatchString(name) || strings.HasSuffix(name, "_test.go") {
				continue
			}
			for pattern, remedy := range forbidden {
				if found := pattern.FindString(readFile(t, name)); found != "" {
					t.Errorf("%s has %q: %s", name, found, remedy)
				}
			}
		}
	}
}
