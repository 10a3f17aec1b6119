// Command proxy is the proxy service: it serves RocketMQ 5's gRPC clients from Tandem's broker groups. See README.md.
package main

import (
	"context"
	"os"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service"
)

// version is set by the build.
var version string

func main() {
	grpcx.PoolBuffers()
	os.Exit(service.Main(service.Spec[Config]{
		Name: "proxy", Version: version,
		Summary:   "serves RocketMQ 5's gRPC clients from one or several broker groups",
		NewConfig: defaultConfig, Docs: docs, Foreign: foreign,
		Validate: (*Config).Validate,
		Health: func(ctx context.Context, c *Config) error {
			return grpcx.CheckLocal(ctx, c.Listen, c.TLS.TLS())
		},
		Build: build,
	}))
}
