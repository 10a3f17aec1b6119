// Tandemctl is Tandem's command line: it puts and reads messages, shows and changes the state of nodes, and starts a
// playground on one machine.
package main

import (
	"os"

	"github.com/tandemlog/tandem/services/tandemctl/internal/cli"
)

// version replaces the number of the release, if a packager sets it: make build VERSION=1.2.3-4.
var version string

func main() { os.Exit(cli.Main(version)) }
