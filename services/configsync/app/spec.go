package app

import (
	"context"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/service"
)

// Spec describes the service.
func Spec(version string) service.Spec[Config] {
	return service.Spec[Config]{
		Name: "configsync", Version: version,
		Summary: "Keeps the topics, consumer groups and offsets of one node, and replicates them within its broker " +
			"group.",
		NewConfig: defaultConfig, Docs: docs,
		Validate: (*Config).Validate,
		Metrics:  func(c *Config) (*network.Neighbours, bool) { return c.Rights.ForMetrics() },
		Health: func(ctx context.Context, c *Config) error {
			return grpcx.CheckLocal(ctx, c.Listen, c.TLS.TLS())
		},
		Build:    build,
		Commands: []service.Command[Config]{CheckCommand("configsync", "check")},
	}
}
