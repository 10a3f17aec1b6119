package archtest

import (
	"fmt"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"
)

var (
	namedPage  = regexp.MustCompile(`([\w./:-]*\w\.md)\b(?:#([\w-]+))?`)
	namesPages = regexp.MustCompile(`\.(go|proto|ya?ml|json|tpl|txt|html|js|service|sh)$|(Make|Docker)file$`)
	goField    = regexp.MustCompile(`^[a-z]\w*\.md$`) // such as header.md, outside of a string or comment
)

// TestNamedPages: each page that an error, a comment, an alert, a dashboard or the chart names exists.
func TestNamedPages(t *testing.T) {
	bad, err := checkNamedPages(tree())
	report(t, bad)
	fail(t, err)
}

func checkNamedPages(tree fs.FS) (bad []string, err error) {
	headings, sources := map[string][]string{}, map[string]string{}
	err = fs.WalkDir(tree, ".", func(name string, d fs.DirEntry, err error) error {
		isPage := path.Ext(name) == ".md"
		switch {
		case err != nil:
			return err
		case d.IsDir() && slices.Contains([]string{".git", ".bin", "bin", "dist", "gen", "testdata"}, d.Name()):
			return fs.SkipDir
		case d.IsDir(), strings.HasSuffix(name, "_test.go"), !isPage && !namesPages.MatchString(name):
			return nil
		}
		b, err := fs.ReadFile(tree, name)
		if isPage {
			headings[name] = anchors(fence.ReplaceAllString(string(b), ""))
		} else {
			sources[name] = string(b)
		}
		return err
	})
	for name, text := range sources {
		for line := range strings.Lines(text) {
			if !strings.Contains(line, ".md") {
				continue
			}
			for _, m := range namedPage.FindAllStringSubmatch(line, -1) {
				before, _, _ := strings.Cut(line, m[0])
				isCode := path.Ext(name) == ".go" && goField.MatchString(m[1]) && !strings.ContainsAny(before, "\"`/")
				if !isCode && !strings.Contains(m[1], "://") && !leadsToPage(headings, name, m[1], m[2]) {
					bad = append(bad, fmt.Sprintf("%s: there is no %s", name, m[0]))
				}
			}
		}
	}
	slices.Sort(bad)
	return bad, err
}

// leadsToPage accepts a path from the folder of the file that names it, and the end of a path from the top.
func leadsToPage(headings map[string][]string, from, named, anchor string) bool {
	for page, has := range headings {
		isNamed := page == path.Join(path.Dir(from), named) || strings.HasSuffix("/"+page, "/"+named)
		if isNamed && (anchor == "" || slices.Contains(has, anchor)) {
			return true
		}
	}
	return false
}

func TestNamedPagesBites(t *testing.T) {
	for text, want := range map[string]string{
		`"see deploy/docs/disks.md#a-full-disk."`: "",
		"// See ../deploy/docs/disks.md":          "",
		"// disks.md says why.":                   "",
		"return header.md":                        "",
		`"see deploy/docs/disks.md#a-slow-disk."`: "pkg/a.go: there is no deploy/docs/disks.md#a-slow-disk",
		`"see deploy/disks.md"`:                   "pkg/a.go: there is no deploy/disks.md",
		"// gone.md says why.":                    "pkg/a.go: there is no gone.md",
	} {
		bad, err := checkNamedPages(fstest.MapFS{
			"deploy/docs/disks.md": {Data: []byte("# A full disk\n")}, "pkg/a.go": {Data: []byte(text)},
		})
		if got := strings.Join(bad, "\n"); err != nil || got != want {
			t.Errorf("%s: got %q, %v; want %q", text, got, err, want)
		}
	}
}
