// Tandemctl is Tandem's command line: it puts and reads messages, shows and changes the state of nodes, and starts a
// playground on one machine.
package main

import (
	"os"

	"github.com/tandemlog/tandem/services/tandemctl/internal/cli"
)

// version is set by the build.
var version string

func main() { os.Exit(cli.Main(version)) }
