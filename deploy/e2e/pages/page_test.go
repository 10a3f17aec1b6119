package pages

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

// step is a block of commands, and the output that the page shows for it.
type step struct {
	line     int // where the block begins
	commands string
	output   []string
}

var (
	notRun     = regexp.MustCompile(`^<!-- not run: \S.* -->$`)
	savedFile  = regexp.MustCompile(`^<!-- file: (\S+) -->$`)
	brokerLine = regexp.MustCompile(`(?m)^((?:bin/)?broker(?: +-(?:set|config|c|node) +\S+)*) *(?:#.*)?\z`)
	sizeUnit   = regexp.MustCompile(`\b(?:[KMGT]i)?B\b`)
)

// startsBroker reports whether the last line of the step runs a broker until Ctrl-C.
func (s step) startsBroker() bool { return brokerLine.MatchString(s.commands) }

// script returns what the shell runs for the step. A broker replaces the one of an earlier step.
func (s step) script() string {
	if !s.startsBroker() {
		return s.commands
	}
	return `if [ -n "${started:-}" ]; then kill -TERM $started; wait $started; fi
` + brokerLine.ReplaceAllString(s.commands, "$1 &") + `
started=$!
until bin/broker -health >/dev/null 2>&1; do kill -0 $started; sleep 0.05; done`
}

// stepsOf returns the blocks of a page that are run.
func stepsOf(page string) (steps []step, err error) {
	lines := strings.Split(page, "\n")
	awaitsOutput := false
	for i := 0; i < len(lines); i++ {
		indent, language, isFence := strings.Cut(lines[i], "```")
		if !isFence || strings.TrimSpace(indent) != "" {
			awaitsOutput = awaitsOutput && !strings.HasPrefix(lines[i], "#")
			continue
		}
		start := i
		var block []string
		for i++; i < len(lines) && strings.TrimSpace(lines[i]) != "```"; i++ {
			block = append(block, strings.TrimPrefix(lines[i], indent))
		}
		isRun := language == "sh" && (start == 0 || !notRun.MatchString(strings.TrimSpace(lines[start-1])))
		switch file := savedFile.FindStringSubmatch(lines[max(start-1, 0)]); {
		case i == len(lines):
			return nil, fmt.Errorf("line %d: the block does not end", start+1)
		case language == "bash", language == "shell", language == "console":
			return nil, fmt.Errorf("line %d: a block of %s would not be run; write sh", start+1, language)
		case file != nil:
			save := fmt.Sprintf("cat >%s <<'END_OF_FILE'\n%s\nEND_OF_FILE", file[1], strings.Join(block, "\n"))
			steps = append(steps, step{line: start + 1, commands: save})
		case isRun:
			steps = append(steps, step{line: start + 1, commands: strings.Join(block, "\n")})
		case language == "text" && awaitsOutput:
			steps[len(steps)-1].output = block
		}
		awaitsOutput = isRun
	}
	return steps, nil
}

// firstMissing returns the first of the shown lines that the real output lacks, or "".
func firstMissing(shown []string, output string) string {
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

func TestStepsOfAPage(t *testing.T) {
	page := strings.ReplaceAll(strings.Join([]string{
		"<!-- not run: it needs Go -->", "~sh", "make", "~", "~text", "built", "~",
		"  ~sh", "  one", "  ~", "It prints:", "~text", "first", "~",
		"~sh", "two", "~", "# Heading", "~text", "a picture", "~",
	}, "\n"), "~", "```")
	want := []step{{line: 8, commands: "one", output: []string{"first"}}, {line: 15, commands: "two"}}
	if got, err := stepsOf(page); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, %v; want %v", got, err, want)
	}
	for page, want := range map[string]string{"```sh\nls": "does not end", "```bash\nls\n```": "write sh"} {
		if _, err := stepsOf(page); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%q: got %v, want %q", page, err, want)
		}
	}
}

func TestShownOutputIsCompared(t *testing.T) {
	const output = "NODE   FREE\nmq-0   900 MiB\nall is well\n"
	for shown, want := range map[string]string{
		"NODE FREE\nmq-1 12 GiB\nall is well": "",
		"...\nall ...":                        "",
		"all is well\nNODE FREE":              "NODE FREE",
		"all is":                              "all is",
		"mq-0 none MiB":                       "mq-0 none MiB",
	} {
		if got := firstMissing(strings.Split(shown, "\n"), output); got != want {
			t.Errorf("%q: %q is missing, want %q", shown, got, want)
		}
	}
}
