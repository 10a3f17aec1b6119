// Command ledger is the ledger service: one member of a group that elects a leader and keeps one log by DLedger's pushes.
// See README.md.
package main

import (
	"os"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/ledger/app"
)

// version is set by the build.
var version string

func main() {
	grpcx.PoolBuffers()
	os.Exit(service.Main(app.Spec(version)))
}
