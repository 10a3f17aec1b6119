// Command storage is the storage service: the commitLog of a broker, replicated from a master to slaves. See README.md.
package main

import (
	"os"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/storage/app"
)

// version is set by the build.
var version string

func main() {
	grpcx.PoolBuffers()
	os.Exit(service.Main(app.Spec(version)))
}
