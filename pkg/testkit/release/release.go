package release

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
)

// Release is one that users have.
type Release struct {
	Number int
	Commit string // Its programs wrote the folders.
}

// all are the releases, oldest first.
var all = []Release{
	{1, "495fd2d"},
	{2, "a6b26c9"},
	{3, "49120c69"},
	{4, "07bc0d2e"},
	{5, "aca3a0a5"},
	{6, "032b49d9"},
	{7, "388914c0"},
	{8, "96f5b1d2"},
	{9, "7c387213"},
}

// Name is what the files and folders of the release are called: release1.
func (r Release) Name() string { return fmt.Sprint("release", r.Number) }

// Each runs test in a parallel subtest for each release from the number first on.
func Each(t *testing.T, first int, test func(*testing.T, Release)) {
	t.Helper()
	for _, r := range all[first-1:] {
		t.Run(r.Name(), func(t *testing.T) {
			t.Parallel()
			test(t, r)
		})
	}
}

// Keep fails the test for each line of a list that have lacks. Of a list with several parts only the lines that begin
// with part count.
func Keep(t testing.TB, list, part string, have []string) {
	t.Helper()
	if os.Getenv("TANDEM_RECORD_RELEASE") != "" {
		record(t, list, part, have)
	}
	promised := withPrefix(readList(t, list), part)
	if len(promised) == 0 {
		t.Errorf("the list %s has no line that begins with %q", list, part)
	}
	for _, line := range promised {
		if !slices.Contains(have, line) {
			t.Errorf("the last release had %q, and its users may depend on it: bring it back as it was, "+
				"or remove it from the list %s and give the step in UPGRADE.md", line, list)
		}
	}
}

func withPrefix(lines []string, prefix string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return !strings.HasPrefix(line, prefix) })
}

func listFile(t testing.TB, list string) string {
	t.Helper()
	return filepath.Join(testkit.ModuleRoot(t), "pkg", "testkit", "release", "testdata", list+".txt")
}

func readList(t testing.TB, list string) []string {
	t.Helper()
	text, err := os.ReadFile(listFile(t, list))
	if err != nil {
		t.Fatal(err)
	}
	return strings.FieldsFunc(string(text), func(c rune) bool { return c == '\n' })
}

// recording keeps apart the tests that record parts of one list.
var recording sync.Mutex

// record adds to a list the lines of have that begin with part.
func record(t testing.TB, list, part string, have []string) {
	t.Helper()
	recording.Lock()
	defer recording.Unlock()
	lines := append(readList(t, list), withPrefix(have, part)...)
	slices.Sort(lines)
	text := strings.Join(slices.Compact(lines), "\n") + "\n"
	if err := os.WriteFile(listFile(t, list), []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}
