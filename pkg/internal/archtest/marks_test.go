package archtest

import (
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"
)

func readFile(t *testing.T, name string) string {
	t.Helper()
	text, err := fs.ReadFile(tree(), name)
	fail(t, err)
	return string(text)
}

// TestCIRunsEachHeavyTest finds a test that make test and make race both leave out. Such a test must shorten itself
// under -short, as make test-long then runs it.
func TestCIRunsEachHeavyTest(t *testing.T) {
	makefile := strings.ReplaceAll(readFile(t, "Makefile"), "\\\n", "")
	if regexp.MustCompile(`\$\(GOTEST\).* -skip`).MatchString(makefile) {
		t.Error("the Makefile skips tests by their names; mark them with pkg/testkit/testmark")
	}
	list := regexp.MustCompile(`(?m)^NO_RACE := (.*)$`).FindStringSubmatch(makefile)
	if list == nil {
		t.Fatal("the Makefile has no NO_RACE")
	}
	noRace := regexp.MustCompile(`(^|/)(internal|pkg)/(` + strings.Join(strings.Fields(list[1]), "|") + `)$`)
	for _, p := range loadTree(t) {
		for _, f := range p.files {
			if !slices.Contains(f.imports, module+"/pkg/testkit/testmark") {
				continue
			}
			for function := range strings.SplitSeq(readFile(t, p.path+"/"+f.name), "\nfunc ") {
				calls := func(name string) bool { return strings.Contains(function, name+"(") }
				leftOut := calls("testmark.Heavy") && (calls("testmark.Sequential") || noRace.MatchString(p.path))
				if name, _, _ := strings.Cut(function, "("); leftOut && !calls("testing.Short") {
					t.Errorf("%s/%s: no stage of CI runs %s", p.path, f.name, name)
				}
			}
		}
	}
}
