// Command proxy is the proxy service: it serves RocketMQ 5's gRPC clients from Tandem's broker groups. See README.md.
package main

import (
	"os"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/proxy/app"
)

// version is set by the build.
var version string

func main() {
	grpcx.PoolBuffers()
	os.Exit(service.Main(app.Spec(version)))
}
