package manual

import (
	"regexp"
	"strings"
)

var sizeUnit = regexp.MustCompile(`\b(?:[KMGT]i)?B\b`)

// FirstMissing returns the first of the shown lines that the real output lacks, or "". Words with a digit, units of
// size and the width of spaces may differ, and "..." stands for any text.
func FirstMissing(shown []string, output string) string {
	rest := strings.Split(output, "\n")
	for _, line := range shown {
		if trimmed := strings.TrimSpace(line); trimmed == "" || trimmed == "..." {
			continue
		}
		pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(general(line)), `\.\.\.`, ".*") + "$")
		for len(rest) > 0 && !pattern.MatchString(general(rest[0])) {
			rest = rest[1:]
		}
		if len(rest) == 0 {
			return line
		}
		rest = rest[1:]
	}
	return ""
}

// general removes from a line what differs between two runs.
func general(line string) string {
	words := strings.Fields(sizeUnit.ReplaceAllString(line, "B"))
	for i, word := range words {
		if strings.ContainsAny(word, "0123456789") {
			words[i] = "0"
			if strings.HasSuffix(word, "...") {
				words[i] = "0..."
			}
		}
	}
	return strings.Join(words, " ")
}
