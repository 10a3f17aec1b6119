package cli

import (
	"io"
	"strings"

	"github.com/spf13/cobra"
)

// Commands returns the tree of all commands, with the defaults of an empty environment, for the reference page.
func Commands() *cobra.Command {
	a := &app{in: strings.NewReader(""), out: io.Discard, errOut: io.Discard, env: func(string) string { return "" }}
	root := a.root()
	root.InitDefaultCompletionCmd()
	root.InitDefaultVersionFlag()
	return root
}
