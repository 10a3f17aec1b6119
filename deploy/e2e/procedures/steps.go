package procedures

import (
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/manual"
)

// instruction is a block of a page, with what its comment says.
type instruction struct {
	hosts       []string
	masterLast  bool
	edit, shows string // names of files
	after       time.Duration
	exitCode    int
	check       string // why the procedure also passes without the block
	form        string // the only form to which the block applies
	onlyForPair bool
	steps       []step
	output      []string
}

// step is one command, or the text of a YAML block.
type step struct {
	place string // PAGE:LINE
	text  string
	// needed is false for a step that only checks something.
	needed bool
}

func (s step) String() string {
	return s.place + " " + strings.Join(strings.Fields(s.text), " ")
}

var (
	waitingCommand = regexp.MustCompile(`^tandemctl status .*--wait|^until .* -health;`)
	statusCommand  = regexp.MustCompile(`^tandemctl (ledger |rights )?status`)
)

// readInstructions returns the blocks that stand directly under these headings of a page, in the page's order.
func readInstructions(page, text string, headings []string) (all []instruction, err error) {
	blocks, err := manual.Blocks(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", page, err)
	}
	for _, heading := range headings {
		if !slices.ContainsFunc(blocks, func(b manual.Block) bool { return b.Heading == heading }) {
			return nil, fmt.Errorf("%s has no block under the heading %q", page, heading)
		}
	}
	for _, b := range blocks {
		if !slices.Contains(headings, b.Heading) || b.NotRun() {
			continue
		}
		in, err := parseNote(b.Note)
		if err != nil {
			return nil, fmt.Errorf("%s:%d: %w", page, b.Line, err)
		}
		switch namesFile := in.edit+in.shows != ""; {
		case b.Language == "yaml" && namesFile:
			in.steps = []step{{fmt.Sprint(page, ":", b.Line+1), b.Text, in.edit != "" && in.check == ""}}
		case b.Language == "sh" && !namesFile:
			in.steps, in.output = in.commands(page, b), b.Output
		default:
			return nil, fmt.Errorf("%s:%d: a block must be sh, or yaml with a file", page, b.Line)
		}
		all = append(all, in)
	}
	return all, nil
}

func parseNote(note string) (in instruction, err error) {
	for field := range strings.SplitSeq(note, "; ") {
		switch key, value, _ := strings.Cut(field, ": "); {
		case key == "on":
			in.hosts = strings.Fields(value)
		case field == "order: master last":
			in.masterLast = true
		case field == "layout: pair":
			in.onlyForPair = true
		case key == "edit":
			in.edit = value
		case key == "shows":
			in.shows = value
		case key == "form" && (value == brokerForm || value == servicesForm):
			in.form = value
		case key == "check", key == "precaution":
			in.check = value
		case key == "exit":
			if in.exitCode, err = strconv.Atoi(value); err != nil {
				return in, fmt.Errorf("the exit code: %w", err)
			}
		case key == "after":
			if in.after, err = time.ParseDuration(value); err != nil {
				return in, fmt.Errorf("the time before the block: %w", err)
			}
		case field != "":
			return in, fmt.Errorf("%q is unknown in the comment before a block", field)
		}
	}
	if len(in.hosts) == 0 {
		return in, fmt.Errorf("the block needs a comment that names its machines, but has %q", note)
	}
	return in, nil
}

// commands splits an sh block into its steps. A wait is needed where it separates the restarts of several machines.
func (in instruction) commands(page string, b manual.Block) (steps []step) {
	onSeveral := len(in.hosts) > 1 || in.hosts[0] == allNodes || in.hosts[0] == allSlaves
	isRolling := onSeveral && strings.Contains(b.Text, "systemctl restart")
	for i, line := range strings.Split(b.Text, "\n") {
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		needed := !statusCommand.MatchString(line) && !strings.HasSuffix(line, " -check-config")
		if waitingCommand.MatchString(line) {
			needed = isRolling
		}
		steps = append(steps, step{fmt.Sprint(page, ":", b.Line+1+i), line, needed && in.check == ""})
	}
	return steps
}

// setKeys changes a configuration as a reader does who is shown some keys: the other keys stay.
func setKeys(config, keys map[string]any) map[string]any {
	if config == nil {
		return keys
	}
	for key, value := range keys {
		if inner, isMap := value.(map[string]any); isMap {
			present, _ := config[key].(map[string]any)
			value = setKeys(present, inner)
		}
		config[key] = value
	}
	return config
}

var memberName = regexp.MustCompile(`\b(n|node)\d\b`)

// renumber raises the numbers in the names of a ledger's members and machines.
func renumber(text string, by int) string {
	return memberName.ReplaceAllStringFunc(text, func(name string) string {
		last := len(name) - 1
		return fmt.Sprint(name[:last], int(name[last]-'0')+by)
	})
}
