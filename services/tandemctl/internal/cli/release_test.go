package cli

import (
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/tandemlog/tandem/pkg/testkit/release"
)

// TestReleasedNames: commands and flags, variables and exit codes of the manual are there.
func TestReleasedNames(t *testing.T) {
	var have []string
	a := &app{in: strings.NewReader(""), out: io.Discard, errOut: io.Discard, env: func(name string) string {
		have = append(have, "variable "+name)
		return ""
	}}
	var walk func(*cobra.Command)
	walk = func(c *cobra.Command) {
		have = append(have, "command "+c.CommandPath())
		for _, alias := range c.Aliases {
			have = append(have, fmt.Sprintf("command %s is also %s", c.CommandPath(), alias))
		}
		c.LocalFlags().VisitAll(func(f *pflag.Flag) {
			have = append(have, fmt.Sprintf("flag %s --%s %s = %q", c.CommandPath(), f.Name, f.Value.Type(), f.DefValue))
			if f.Shorthand != "" {
				have = append(have, fmt.Sprintf("flag %s -%s is --%s", c.CommandPath(), f.Shorthand, f.Name))
			}
		})
		for _, sub := range c.Commands() {
			walk(sub)
		}
	}
	walk(a.root())
	for _, args := range []string{"context list", "status --addr 127.0.0.1:1"} { // these read variables as they run
		(&app{in: a.in, out: a.out, errOut: a.errOut, env: a.env}).run(t.Context(), strings.Fields(args))
	}
	have = append(have, fmt.Sprintf("exit %d of a second signal", exitInterrupted))
	for _, args := range []string{"--help", "--version", "nonsense", "status --nonsense", "status --addr 127.0.0.1:1"} {
		have = append(have, fmt.Sprintf("exit %d of %s", ctl(t, "", "", strings.Fields(args)...).code, args))
	}
	release.Keep(t, "tandemctl", "", have)
}
