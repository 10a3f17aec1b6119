package archtest

import (
	"regexp"
	"strings"
	"testing"
)

// TestEpochListsAndMarksHaveOneOwner holds that one package defines the list of epochs, and that only config sync's
// table knows how marks differ from offsets.
func TestEpochListsAndMarksHaveOneOwner(t *testing.T) {
	const table = "services/configsync/internal/table/"
	rules := []struct {
		pattern, owners *regexp.Regexp
		remedy          string
	}{
		{
			regexp.MustCompile(`type (\w*(List|History|Lineage|Epochs) \[\]\w*(Entry|Epoch)\b|` +
				`\w+ (= )?(\[\])?lineage\.(List|Entry|Key)\b)`),
			regexp.MustCompile(`^services/(internal/lineage|ledger)/`), "use the types of package epochs",
		},
		{
			regexp.MustCompile(`SYS_TANDEM_("|HELD_|RESET_|HISTORY_|DELETED|GONE|EXPIRED)`),
			regexp.MustCompile(`^services/internal/metadata/internaloffset/`), "package markname spells the names of marks",
		},
		{
			regexp.MustCompile(`markname\.[A-Z]\w*`),
			regexp.MustCompile(`^(` + table + `\w+|services/storage/app/deletions)\.go$`), "use a table.Mark",
		},
		{
			regexp.MustCompile(`IsMark\(`),
			regexp.MustCompile(`^` + table + `marks\.go$`), "Table.GroupOffsets returns offsets without marks",
		},
	}
	for _, p := range loadTree(t) {
		for _, f := range p.files {
			name := p.path + "/" + f.name
			if !strings.HasPrefix(name, "services/") || strings.HasSuffix(name, "_test.go") {
				continue
			}
			source := readFile(t, name)
			for _, rule := range rules {
				if found := rule.pattern.FindString(source); found != "" && !rule.owners.MatchString(name) {
					t.Errorf("%s has %q: %s", name, found, rule.remedy)
				}
			}
		}
	}
}
