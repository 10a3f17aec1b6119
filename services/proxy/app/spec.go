package app

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/pkg/service"
)

// Spec describes the service.
func Spec(version string) service.Spec[Config] {
	return service.Spec[Config]{
		Name: "proxy", Version: version,
		Summary:   "Serves RocketMQ's gRPC clients and classic clients from one or several broker groups.",
		NewConfig: defaultConfig, Docs: docs, Foreign: foreign,
		Derive: func(c *Config, d service.Deriver) error {
			c.DeriveStop(d, "", service.DefaultShutdownTimeout)
			return nil
		},
		Validate: (*Config).Validate,
		Metrics:  func(c *Config) (*network.Neighbours, bool) { return c.Rights.ForMetrics() },
		Health: func(ctx context.Context, c *Config) error {
			return grpcx.CheckLocal(ctx, c.Listen, c.TLS.TLS())
		},
		Build: build,
	}
}

// Node is the storage, with its config sync, that runs in the same process as a proxy.
type Node struct {
	BrokerName string
	ID         int64
	// Address and Peers are the storage's keys advertise and ha.peers.
	Address string
	Peers   []string
	// FailsOver says that the storage, as a master, hands its role over when it stops.
	FailsOver bool
	// ShutdownTimeout and ActorBudget are the times of the whole process.
	ShutdownTimeout, ActorBudget time.Duration
	// Stop stops and closes both services while the proxy serves on, and reports whether all went well. The proxy calls
	// it at most once, after the process has begun to stop.
	Stop func() bool
	// SetLast is called about once a second, with true while a node stands in for a group that has lost its other nodes.
	SetLast func(bool)
}

// SpecBeside describes the proxy of a broker.
func SpecBeside(node Node) service.Spec[Config] {
	spec := Spec("")
	spec.Build = func(ctx context.Context, c *Config, env *service.Env) ([]service.Actor, error) {
		return buildBeside(ctx, c, env, &node)
	}
	return spec
}
