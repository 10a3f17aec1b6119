package cli

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
)

var (
	quotedCommand = regexp.MustCompile("`(?:bin/)?tandemctl ([a-z-][^`]*)`")
	shellBlock    = regexp.MustCompile("(?ms)^```sh$(.*?)^```$")
	shellCommand  = regexp.MustCompile(`(?m)(?:^|[;|&(] *)(?:bin/)?tandemctl ([^#;|&>)\n]*)`)
)

// TestCommandsInPagesAndRemedies: each command of tandemctl that a page, a help text, a remedy or a comment names exists, and has the
// flags that it is shown with.
func TestCommandsInPagesAndRemedies(t *testing.T) {
	root, checked := testkit.ModuleRoot(t), 0
	walk := func(name string, d fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case d.IsDir() && strings.HasPrefix(d.Name(), ".") && d.Name() != ".github":
			return fs.SkipDir
		case filepath.Ext(name) != ".md" && (filepath.Ext(name) != ".go" || strings.HasSuffix(name, "_test.go")):
			return nil
		}
		text, err := os.ReadFile(name)
		if err != nil {
			return err
		}
		lines := quotedCommand.FindAllStringSubmatch(string(text), -1)
		for _, block := range shellBlock.FindAllString(string(text), -1) {
			lines = append(lines, shellCommand.FindAllStringSubmatch(block, -1)...)
		}
		for _, line := range lines {
			checked++
			if err := parses(strings.Fields(line[1])); err != nil {
				t.Errorf("%s: tandemctl %s: %v", name, line[1], err)
			}
		}
		return nil
	}
	testkit.Must(t, filepath.WalkDir(root, walk))
	if checked < 100 {
		t.Errorf("only %d commands found", checked)
	}
	for _, line := range []string{"stats", "offset log", "put --topics demo", "status -z"} {
		if err := parses(strings.Fields(line)); !strings.Contains(fmt.Sprint(err), "has no ") {
			t.Errorf("%s passes: %v", line, err)
		}
	}
}

// parses finds the command and the flags of a command line. Values are not looked at: many are names such as NODE.
func parses(args []string) error {
	a := &app{in: strings.NewReader(""), out: io.Discard, errOut: io.Discard, env: func(string) string { return "" }}
	root := a.root()
	root.InitDefaultCompletionCmd()
	cmd, rest, err := root.Find(args)
	if err != nil {
		return err
	}
	if cmd.HasSubCommands() && len(rest) > 0 && !strings.HasPrefix(rest[0], "-") {
		return fmt.Errorf("%s has no command %s", cmd.CommandPath(), rest[0])
	}
	for _, arg := range rest {
		name, long := strings.CutPrefix(arg, "--")
		name, _, _ = strings.Cut(name, "=")
		switch {
		case long && name != "" && name != "help" && name != "version" && cmd.Flag(name) == nil:
			return fmt.Errorf("%s has no flag %s", cmd.CommandPath(), arg)
		case strings.Trim(arg, "-0123456789") == "": // a negative number is a value
		case !long && len(arg) == 2 && arg[0] == '-' && cmd.Flags().ShorthandLookup(arg[1:]) == nil && cmd.InheritedFlags().ShorthandLookup(arg[1:]) == nil:
			return fmt.Errorf("%s has no flag %s", cmd.CommandPath(), arg)
		}
	}
	return nil
}
