package parity

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// listPage is the manual's list of differences, from the root of the repository.
const listPage = "deploy/docs/reference/differences.md"

// finding is a difference with what a rule may ask about it.
type finding struct {
	difference
	scenario scenario
	onRocket outcome
}

// rule recognises the differences that an entry of the page describes.
type rule struct {
	entry  string
	covers func(f finding) bool
}

// list has the rules that are in force.
type list []rule

// entryPattern matches an entry of the page: an item that begins with its name in bold.
var entryPattern = regexp.MustCompile(`(?m)^- \*\*(.+?)\.\*\*(.*(?:\n  .*)*)`)

// readList returns the rules, if each has its entry on the page and each entry says why it is harmless.
func readList(page string, rules []rule) (list, error) {
	var names []string
	for _, entry := range entryPattern.FindAllStringSubmatch(page, -1) {
		name, text := entry[1], strings.Join(strings.Fields(entry[2]), " ")
		if !strings.Contains(text, " harmless, because ") {
			return nil, fmt.Errorf(
				`%s: the entry %q gives no reason; add "This is harmless, because" and why no application is worse off`,
				listPage, name)
		}
		if slices.Contains(names, name) {
			return nil, fmt.Errorf("%s: two entries are named %q; join or rename them", listPage, name)
		}
		names = append(names, name)
	}
	for _, r := range rules {
		if !slices.Contains(names, r.entry) {
			return nil, fmt.Errorf("%s has no entry %q; add it, or remove its rule from rules.go", listPage, r.entry)
		}
	}
	return rules, nil
}

// entryFor returns the name of the entry that covers a difference; "" if there is none.
func (l list) entryFor(f finding) string {
	for _, r := range l {
		if r.covers(f) {
			return r.entry
		}
	}
	return ""
}
