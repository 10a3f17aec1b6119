package archtest

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestLiteSubscriptionsAreAPureStateMachine(t *testing.T) {
	const dir = "services/configsync/internal/lite"
	impure := []string{"context", "time", "sync", "os", "math/rand/v2", "log/slog"}
	files := 0
	for _, p := range loadTree(t) {
		for _, f := range p.files {
			if p.path != dir || strings.HasSuffix(f.name, "_test.go") {
				continue
			}
			files++
			for _, path := range f.imports {
				if slices.Contains(impure, path) || strings.HasSuffix(path, "/coordinator") {
					t.Errorf("%s/%s imports %s", dir, f.name, path)
				}
			}
		}
	}
	if files == 0 {
		t.Errorf("%s has no files", dir)
	}
}

// A session only names the part that has the lite topics, as it names its other parts.
func TestSessionsAndSubscriptionsHoldNoStateOfLiteTopics(t *testing.T) {
	liteField := regexp.MustCompile(`(?im)^\t[^/\n]*(lite|parent|anchor)[^/\n]*`)
	for name, want := range map[string]string{"session": "lite liteIndex", "subscription": "", "intake": ""} {
		text := readFile(t, "services/configsync/internal/coordinator/"+name+".go")
		_, fields, found := strings.Cut(text, "type "+name+" struct {")
		fields, _, _ = strings.Cut(fields, "\n}")
		got := strings.Fields(strings.Join(liteField.FindAllString(fields, -1), " "))
		if !found || strings.Join(got, " ") != want {
			t.Errorf("the type %s (found: %v) has the fields %q, want %q", name, found, got, want)
		}
	}
}
