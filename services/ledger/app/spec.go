package app

import (
	"context"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service"
)

// Spec describes the service.
func Spec(version string) service.Spec[Config] {
	return service.Spec[Config]{
		Name: "ledger", Version: version,
		Summary:   "keeps one log together with the other members of a group, which elect a leader",
		NewConfig: defaultConfig, Docs: docs,
		Validate: (*Config).Validate,
		Health: func(ctx context.Context, c *Config) error {
			return grpcx.CheckLocal(ctx, c.Listen, c.TLS.TLS())
		},
		Build:    build,
		Commands: []service.Command[Config]{checkCommand(), bootstrapCommand(), recoverCommand()},
	}
}
