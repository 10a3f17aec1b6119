package app

import (
	"context"
	_ "time/tzdata" // deleteWhen follows TZ also in an image without time zones

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/service"
)

// Spec describes the service.
func Spec(version string) service.Spec[Config] {
	return service.Spec[Config]{
		Name: "storage", Version: version,
		Summary:   "Stores the messages of one node, and replicates them within its broker group.",
		NewConfig: defaultConfig, Docs: docs, Foreign: rocketMQ,
		Derive: derive, Validate: (*Config).Validate,
		Metrics: func(c *Config) (*network.Neighbours, bool) { return c.Rights.ForMetrics() },
		Health: func(ctx context.Context, c *Config) error {
			return grpcx.CheckLocal(ctx, c.Listen, c.TLS.TLS())
		},
		Build:    build,
		Commands: Commands("storage"),
	}
}

// Commands returns the commands for a stopped storage. Their usage lines name the program that offers them.
func Commands(program string) []service.Command[Config] {
	return []service.Command[Config]{checkCommand(program), adoptCommand(), importCommand()}
}

func derive(c *Config, d service.Deriver) error {
	c.NoteChosenID(d.IsSet("brokerId"))
	deriveFailover(c, d)
	return nil
}

// NoteChosenID tells Validate whether the user has written brokerId. A former master may return as a slave with its
// id 0, while a slave whose id was forgotten is refused.
func (c *Config) NoteChosenID(chosen bool) { c.idChosen = chosen }
