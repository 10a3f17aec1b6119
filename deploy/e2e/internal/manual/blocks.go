package manual

import (
	"fmt"
	"regexp"
	"strings"
)

// Block is a fenced code block of a page.
type Block struct {
	// Line is the number of the line with the opening fence.
	Line int
	// Heading is the text of the last heading before the block.
	Heading string
	// Note is the text of the HTML comment in the line before the block, if there is one.
	Note           string
	Language, Text string
	// Output has the lines of the text block that follows an sh block under the same heading.
	Output []string
}

// NotRun reports whether the page gives a reason why no test runs the block.
func (b Block) NotRun() bool { return strings.HasPrefix(b.Note, "not run: ") }

var comment = regexp.MustCompile(`^\s*<!-- (.*\S) -->\s*$`)

// Blocks returns the blocks of a page in their order, apart from those that are the Output of another.
func Blocks(page string) (blocks []Block, err error) {
	lines := strings.Split(page, "\n")
	heading, awaitsOutput := "", false
	for i := 0; i < len(lines); i++ {
		indent, language, isFence := strings.Cut(lines[i], "```")
		if !isFence || strings.TrimSpace(indent) != "" {
			if strings.HasPrefix(lines[i], "#") {
				heading, awaitsOutput = strings.TrimLeft(lines[i], "# "), false
			}
			continue
		}
		block := Block{Line: i + 1, Heading: heading, Language: language}
		if note := comment.FindStringSubmatch(lines[max(i-1, 0)]); note != nil {
			block.Note = note[1]
		}
		var content []string
		for i++; i < len(lines) && strings.TrimSpace(lines[i]) != "```"; i++ {
			content = append(content, strings.TrimPrefix(lines[i], indent))
		}
		switch {
		case i == len(lines):
			return nil, fmt.Errorf("line %d: the block does not end", block.Line)
		case language == "bash", language == "shell", language == "console":
			return nil, fmt.Errorf("line %d: a block of %s would not be run; write sh", block.Line, language)
		case language == "text" && awaitsOutput && block.Note == "":
			blocks[len(blocks)-1].Output = content
		default:
			block.Text = strings.Join(content, "\n")
			blocks = append(blocks, block)
		}
		awaitsOutput = language == "sh"
	}
	return blocks, nil
}
