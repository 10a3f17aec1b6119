package app

import (
	"context"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service"
)

// Spec describes the service.
func Spec(version string) service.Spec[Config] {
	return service.Spec[Config]{
		Name: "proxy", Version: version,
		Summary:   "Serves RocketMQ's gRPC clients and classic clients from one or several broker groups.",
		NewConfig: defaultConfig, Docs: docs, Foreign: foreign,
		Validate: (*Config).Validate,
		Health: func(ctx context.Context, c *Config) error {
			return grpcx.CheckLocal(ctx, c.Listen, c.TLS.TLS())
		},
		Build: build,
	}
}
