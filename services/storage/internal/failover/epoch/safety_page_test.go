package epoch

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"
)

const safetyPage = "../../../docs/ELECTION-SAFETY.md"

// TestTheSafetyPageNamesEveryRule also covers the rules that only the simulations declare.
func TestTheSafetyPageNamesEveryRule(t *testing.T) {
	sources, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	inCode, onPage := ruleNamesIn(t, sources...), ruleNamesIn(t, safetyPage)
	if len(inCode) == 0 {
		t.Fatal("found no rule in the package")
	}
	for name := range inCode {
		if !onPage[name] {
			t.Errorf("%s lacks %s: say there which invariant the rule keeps, if any", safetyPage, name)
		}
	}
	for name := range onPage {
		if !inCode[name] {
			t.Errorf("%s names %s, which the package does not declare", safetyPage, name)
		}
	}
}

// ruleNamesIn returns the rules that begin a line of a const block, or that stand in back quotes.
func ruleNamesIn(t *testing.T, files ...string) map[string]bool {
	t.Helper()
	pattern := regexp.MustCompile("(?m)(?:^\t|`)(rule[A-Z]\\w*)")
	names := map[string]bool{}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range pattern.FindAllStringSubmatch(string(text), -1) {
			names[match[1]] = true
		}
	}
	return names
}
