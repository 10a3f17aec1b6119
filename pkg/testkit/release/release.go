package release

import (
	"errors"
	"fmt"
	"io/fs"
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
	Commit string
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
	found := false
	for _, r := range all {
		for _, line := range r.lines(t, list) {
			if !strings.HasPrefix(line, part) {
				continue
			}
			found = true
			if !slices.Contains(have, line) {
				t.Errorf("release %d (%s) had %q, and its users may depend on it: "+
					"bring it back as it was, beside what is new", r.Number, r.Commit, line)
			}
		}
	}
	if !found {
		t.Errorf("the list %s has no line that begins with %q", list, part)
	}
}

func (r Release) listFile(t testing.TB, list string) string {
	t.Helper()
	return filepath.Join(testkit.ModuleRoot(t), "pkg", "testkit", "release", "testdata", r.Name(), list+".txt")
}

// lines returns what the release added to a list.
func (r Release) lines(t testing.TB, list string) []string {
	t.Helper()
	text, err := os.ReadFile(r.listFile(t, list))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		t.Fatal(err)
	}
	return strings.FieldsFunc(string(text), func(c rune) bool { return c == '\n' })
}

// recording keeps apart the tests that record parts of one list.
var recording sync.Mutex

// record adds to the last release's list the lines of have that no release has.
func record(t testing.TB, list, part string, have []string) {
	t.Helper()
	recording.Lock()
	defer recording.Unlock()
	added := slices.DeleteFunc(slices.Clone(have), func(line string) bool { return !strings.HasPrefix(line, part) })
	for _, r := range all {
		known := r.lines(t, list)
		added = slices.DeleteFunc(added, func(line string) bool { return slices.Contains(known, line) })
	}
	if len(added) == 0 {
		return
	}
	last := all[len(all)-1]
	name, lines := last.listFile(t, list), append(last.lines(t, list), added...)
	slices.Sort(lines)
	text := strings.Join(slices.Compact(lines), "\n") + "\n"
	if err := errors.Join(os.MkdirAll(filepath.Dir(name), 0o755), os.WriteFile(name, []byte(text), 0o644)); err != nil {
		t.Fatal(err)
	}
}
