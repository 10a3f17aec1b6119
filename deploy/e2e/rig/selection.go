package rig

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// alternatives finds the parts of a pattern that a | outside of parentheses separates.
var alternatives = regexp.MustCompile(`(\([^)]*\)|[^|])+`)

// checkSelection returns an error unless each alternative of a pattern of -run matches one of the scenes.
func checkSelection(pattern string, scenes []string) error {
	for _, alternative := range alternatives.FindAllString(pattern, -1) {
		if !slices.ContainsFunc(scenes, func(name string) bool { return matches(alternative, name) }) {
			return fmt.Errorf("no scene matches %s; -dry -run . lists them, and so does DRY=1 of make", alternative)
		}
	}
	return nil
}

// matches reports whether each level of a pattern matches that level of a test's name.
func matches(pattern, name string) bool {
	wanted, levels := strings.Split(pattern, "/"), strings.Split(name, "/")
	return len(wanted) <= len(levels) && slices.EqualFunc(wanted, levels[:len(wanted)], func(want, level string) bool {
		ok, err := regexp.MatchString(want, level)
		return ok && err == nil
	})
}
