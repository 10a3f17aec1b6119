// Command configsync is the config sync service: topics, consumer offsets, delay offsets and subscription groups of a broker, kept
// on a master and every slave. See README.md.
package main

import (
	"os"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/configsync/app"
)

// version is set by the build.
var version string

func main() {
	grpcx.PoolBuffers()
	os.Exit(service.Main(app.Spec(version)))
}
