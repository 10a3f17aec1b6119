package app

import (
	"context"
	_ "time/tzdata" // deleteWhen follows TZ also in an image without time zones

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service"
)

// Spec describes the service.
func Spec(version string) service.Spec[Config] {
	return service.Spec[Config]{
		Name: "storage", Version: version,
		Summary:   "Stores the messages of one node, and replicates them within its broker group.",
		NewConfig: defaultConfig, Docs: docs, Foreign: rocketMQ,
		Derive: deriveFailover, Validate: (*Config).Validate,
		Health: func(ctx context.Context, c *Config) error {
			return grpcx.CheckLocal(ctx, c.Listen, c.TLS.TLS())
		},
		Build:    build,
		Commands: []service.Command[Config]{checkCommand(), adoptCommand(), importCommand()},
	}
}
