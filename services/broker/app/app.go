package app

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/service"
	configsync "github.com/tandemlog/tandem/services/configsync/app"
	proxy "github.com/tandemlog/tandem/services/proxy/app"
	storage "github.com/tandemlog/tandem/services/storage/app"
)

// Spec describes the service.
func Spec(version string) service.Spec[Config] {
	return service.Spec[Config]{
		Name: "broker", Version: version,
		Summary:   "Runs one node of a broker group in one process, with its storage, its config sync and a proxy.",
		NewConfig: defaultConfig, Docs: docs(), Foreign: foreign(), Properties: true, Flags: []string{"node"},
		Derive:   func(c *Config, d service.Deriver) error { return c.derive(d, thisMachine()) },
		Validate: (*Config).Validate,
		Metrics:  (*Config).forMetrics,
		Health: func(ctx context.Context, c *Config) error {
			if c.Storage.WitnessOnly() {
				return storage.Spec("").Health(ctx, &c.Storage)
			}
			return errors.Join(storage.Spec("").Health(ctx, &c.Storage), configsync.Spec("").Health(ctx, &c.ConfigSync),
				proxy.Spec("").Health(ctx, &c.Proxy))
		},
		Build: build,
		Commands: slices.Concat(
			commandsOf(func(c *Config) *storage.Config { return &c.Storage }, storage.Commands("broker")...),
			commandsOf(func(c *Config) *configsync.Config { return &c.ConfigSync },
				configsync.CheckCommand("broker", "check-tables"))),
	}
}

func commandsOf[P any](part func(*Config) *P, commands ...service.Command[P]) (all []service.Command[Config]) {
	for _, c := range commands {
		all = append(all, service.Command[Config]{
			Name: c.Name, Args: c.Args, Summary: c.Summary,
			Run: func(ctx context.Context, cfg *Config, args []string, out io.Writer) error {
				return c.Run(ctx, part(cfg), args, out)
			},
		})
	}
	return all
}

// part is one of the three services, built.
type part struct {
	env    *service.Env
	actors []service.Actor
}

func buildPart[P any](ctx context.Context, env *service.Env, spec service.Spec[P], c *P) (part, error) {
	env = env.Part(spec.Name, parts)
	actors, err := spec.Build(ctx, c, env)
	if err != nil {
		return part{}, fmt.Errorf("%s: %w", spec.Name, inSection(spec.Name, err))
	}
	for i := range actors {
		actors[i].Name = spec.Name + " " + actors[i].Name
	}
	return part{env, actors}, nil
}

// build opens the storage first, which refuses a wrong folder before anything in it is changed.
func build(ctx context.Context, c *Config, env *service.Env) ([]service.Actor, error) {
	if c.Storage.WitnessOnly() {
		actors, err := storage.Spec("").Build(ctx, &c.Storage, env)
		return actors, inSection("storage", err)
	}
	id := nodeID{env.Machine.FS, c.Storage.StorePathRootDir, c.Storage.BrokerID}
	if err := id.check(len(c.Nodes) <= 1); err != nil {
		return nil, err
	}
	messages, err := buildPart(ctx, env, storage.Spec(""), &c.Storage)
	if err != nil {
		return nil, err
	}
	tables, err := buildPart(ctx, env, configsync.Spec(""), &c.ConfigSync)
	if err != nil {
		return nil, err
	}
	var isLast atomic.Bool
	early := &earlyStop{log: env.Logger}
	front, err := buildPart(ctx, env, proxy.SpecBeside(proxy.Node{
		BrokerName: c.Storage.BrokerName, ID: c.Storage.BrokerID, Address: c.Storage.Advertise, Peers: c.Storage.HA.Peers,
		FailsOver: c.Storage.HA.Failover, ShutdownTimeout: env.Budget, ActorBudget: env.ActorBudget(), Stop: early.stop,
		SetLast: isLast.Store,
	}), &c.Proxy)
	if err != nil {
		return nil, err
	}
	if err := id.save(); err != nil {
		return nil, err
	}
	env.SetReady(withProxyVerdict(front, isLast.Load, readyOnce(messages, tables, front)))
	own := []service.Actor{{Name: "announce", Run: func(ctx context.Context) error {
		announce(ctx, c, env)
		<-ctx.Done()
		return nil
	}}}
	// They stop in reverse: the storage takes the proxy's last puts, and hands over while config sync still serves.
	return slices.Concat(early.add(tables), early.add(messages), front.actors, own), nil
}

// announce says where clients connect as soon as they can, which makes it the last line of a start.
func announce(ctx context.Context, c *Config, env *service.Env) {
	for pause := (backoff.Backoff{Min: 10 * time.Millisecond, Max: 250 * time.Millisecond}); ctx.Err() == nil; {
		if env.Ready(ctx) == nil {
			env.Logger.Info("ready: RocketMQ's clients connect to this endpoint",
				slog.String("endpoint", c.endpoint()), slog.String("tandemctl_address", c.Storage.Advertise),
				slog.String("folder", c.Storage.StorePathRootDir))
			return
		}
		pause.Wait(ctx)
	}
}

// withProxyVerdict is ready, but fails while the proxy cannot reach a master that serves. It passes at the last node of
// a broker group, which finds no master after a restart, and which a balancer must still offer to consumers.
func withProxyVerdict(front part, isLast func() bool, ready func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		switch err := front.env.Ready(ctx); {
		case errors.Is(err, proxy.ErrCutOff):
			return fmt.Errorf("%s: %w", front.env.Name, err)
		case err == nil && isLast():
			return nil
		}
		return ready(ctx)
	}
}

// readyOnce fails until all parts were ready together. A later outage does not count: the loss of the master would take
// all nodes out of their balancer, and with them the proxies that wait for the next master.
func readyOnce(parts ...part) func(context.Context) error {
	var was atomic.Bool
	return func(ctx context.Context) (err error) {
		if was.Load() {
			return nil
		}
		for _, p := range parts {
			if failure := p.env.Ready(ctx); failure != nil {
				err = cmp.Or(err, fmt.Errorf("%s: %w", p.env.Name, failure))
			}
		}
		was.CompareAndSwap(false, err == nil)
		return err
	}
}
