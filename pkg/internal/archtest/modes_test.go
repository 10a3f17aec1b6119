package archtest

import (
	"regexp"
	"slices"
	"testing"
)

// ownMode finds a file mode that is written as a number, and the calls that open a new file to every user.
var ownMode = regexp.MustCompile(`\b0o[0-7]{3}\b|, 0[0-7]{3}\)|\bos\.Create\(|\bModePerm\b`)

func TestFileModesComeFromVFS(t *testing.T) {
	for _, p := range loadTree(t) {
		if !under(p.path, "pkg") && !under(p.path, "services") || slices.Contains(testOnly(), p.path) {
			continue
		}
		for _, f := range p.files {
			name := p.path + "/" + f.name
			if f.test || name == "pkg/vfs/vfs.go" {
				continue
			}
			if found := ownMode.FindString(readFile(t, name)); found != "" {
				t.Errorf("%s has %q: use a mode of package vfs", name, found)
			}
		}
	}
}
