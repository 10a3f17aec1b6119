package release

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/testkit"
)

// Folders unpacks what the release's storages, ledgers or broker wrote, and returns the folder that has it.
func (r Release) Folders(t *testing.T, service string) string {
	t.Helper()
	return testkit.Golden(t, r.Name()+"-"+service)
}

// Stored returns what a release answered about its Folders. The text beside their archive has a word and a message in
// JSON on each line; these are the messages after word. There is at least one.
func Stored[T any, M interface {
	*T
	proto.Message
}](t *testing.T, r Release, service, word string,
) (found []M) {
	t.Helper()
	name := filepath.Join(testkit.ModuleRoot(t), "services", service, "app", "testdata", "golden", r.Name()+"-"+service+".txt")
	lines, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(lines)) {
		if text, ok := strings.CutPrefix(line, word+" "); ok {
			m := M(new(T))
			if err := protojson.Unmarshal([]byte(text), m); err != nil {
				t.Fatal(err)
			}
			found = append(found, m)
		}
	}
	if len(found) == 0 {
		t.Fatalf("%s has no line that begins with %q", name, word)
	}
	return found
}

// Same compares what is read now with what the release read.
func Same[M proto.Message](t *testing.T, what string, have, want []M) {
	t.Helper()
	if len(have) != len(want) {
		t.Errorf("%s: %d, the release had %d", what, len(have), len(want))
	}
	for i := range min(len(have), len(want)) {
		if !proto.Equal(have[i], want[i]) {
			t.Errorf("%s:\n            got %v\nthe release had %v", what, have[i], want[i])
		}
	}
}
