// Command broker runs a node in one process: its storage, its config sync node and a proxy. See README.md.
package main

import (
	"os"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/broker/app"
)

// version is set by the build.
var version string

func main() {
	grpcx.PoolBuffers()
	os.Exit(service.Main(app.Spec(version)))
}
