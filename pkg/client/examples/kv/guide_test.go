package kv_test

import (
	"os"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestTheGuideShowsThisCode(t *testing.T) {
	guide, err := os.ReadFile(testkit.ModuleRoot(t) + "/deploy/docs/guides/ledger-application.md")
	testkit.Must(t, err)
	for name, start := range map[string]string{"store.go": "package kv", "store_test.go": "// start runs"} {
		code, err := os.ReadFile(name)
		testkit.Must(t, err)
		_, rest, found := strings.Cut(string(code), start)
		if !found || !strings.Contains(string(guide), "```go\n"+start+rest+"```") {
			t.Errorf("the guide's copy of %s is outdated", name)
		}
	}
}
