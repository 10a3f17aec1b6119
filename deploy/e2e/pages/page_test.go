package pages

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/internal/manual"
)

// step is a block of commands, and the output that the page shows for it.
type step struct {
	line     int // where the block begins
	commands string
	output   []string
}

var brokerLine = regexp.MustCompile(`(?m)^((?:bin/)?broker(?: +-(?:set|config|c|node) +\S+)*) *(?:#.*)?\z`)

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
	blocks, err := manual.Blocks(page)
	for _, b := range blocks {
		if file, isSaved := strings.CutPrefix(b.Note, "file: "); isSaved {
			save := fmt.Sprintf("cat >%s <<'END_OF_FILE'\n%s\nEND_OF_FILE", file, b.Text)
			steps = append(steps, step{line: b.Line, commands: save})
		} else if b.Language == "sh" && !b.NotRun() {
			steps = append(steps, step{line: b.Line, commands: b.Text, output: b.Output})
		}
	}
	return steps, err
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
