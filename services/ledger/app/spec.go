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
		Name: "ledger", Version: version,
		Summary: "Runs one member of a ledger, a replicated log whose members elect a leader. Messaging does not " +
			"need it.",
		NewConfig: defaultConfig, Docs: docs,
		Validate: (*Config).Validate,
		Metrics:  func(c *Config) (*network.Neighbours, bool) { return c.Rights.ForMetrics() },
		Health: func(ctx context.Context, c *Config) error {
			return grpcx.CheckLocal(ctx, c.Listen, c.TLS.TLS())
		},
		Build:    build,
		Commands: []service.Command[Config]{checkCommand(), bootstrapCommand(), recoverCommand()},
	}
}
