package main

import (
	"context"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"strings"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
)

// configNodeConfig is the part of a config sync node's configuration that the playground sets.
type configNodeConfig struct {
	BrokerClusterName string           `yaml:"brokerClusterName"`
	BrokerName        string           `yaml:"brokerName"`
	BrokerID          int              `yaml:"brokerId"`
	StorePathRootDir  string           `yaml:"storePathRootDir"`
	Listen            string           `yaml:"listen"`
	Peers             []string         `yaml:"peers"`
	Storage           addressSection   `yaml:"storage"`
	Telemetry         telemetrySection `yaml:"telemetry"`
}

func (p *playground) configSyncOf(n *playNode) configNodeConfig {
	return configNodeConfig{
		BrokerClusterName: "playground", BrokerName: "broker-a", BrokerID: n.id, StorePathRootDir: n.dir, Listen: n.listen,
		Peers: strings.Split(p.configAddresses(), ","), Storage: addressSection{p.nodes[n.id].listen},
		Telemetry: telemetrySection{DebugListen: n.debugListen},
	}
}

func (p *playground) configAddresses() string {
	var all []string
	for _, n := range p.configs {
		all = append(all, n.listen)
	}
	return strings.Join(all, ",")
}

// awaitStorages waits until the storages are in sync, then the tables, and the proxy is ready.
func (p *playground) awaitStorages(ctx context.Context) error {
	if err := p.awaitSync(ctx); err != nil || len(p.configs) == 0 {
		return err
	}
	c, err := config.Dial(p.a.configOptions(strings.Split(p.configAddresses(), ",")...))
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }() // nothing is lost by a failed goodbye
	storages, err := p.a.dial(ctx, strings.Split(p.addresses(), ",")...)
	if err != nil {
		return err
	}
	defer func() { _ = storages.Close() }() // as above
	return p.await(ctx, "not all tables were in sync in time", func(string) (string, error) {
		if waiting := tableProgress(p.a.configNodes(c).ask(ctx)); waiting != "" {
			return waiting, nil
		}
		if slices.ContainsFunc(p.a.storages(storages).ask(ctx), lacksConfigSync) {
			return "not all storages have reached their config sync node yet", nil
		}
		return p.proxyProgress(ctx), nil
	})
}

// tableProgress says what config sync is waiting for, or nothing.
func tableProgress(all []configNode) string {
	open := false
	for _, n := range all {
		if n.err != nil {
			return "not all config sync nodes answer yet"
		}
		open = open || n.status.GetOpen()
		for _, k := range n.status.GetKinds() {
			switch k.GetState() {
			case configsyncv1.SyncState_SYNC_STATE_LEADING, configsyncv1.SyncState_SYNC_STATE_IN_SYNC:
			default:
				return fmt.Sprintf("the table of %s is not in sync at %s yet", kindName(k.GetKind()), n.addr)
			}
		}
	}
	if !open {
		return "no config sync node leads yet"
	}
	return ""
}

// listConfigs prints the addresses of the config sync nodes.
func (p *playground) listConfigs(w io.Writer) {
	if len(p.configs) == 0 {
		return
	}
	rows := make([][]string, 0, len(p.configs))
	for i, n := range p.configs {
		rows = append(rows, []string{p.nodes[i].name, n.listen, n.debugListen, itoa(n.PID()), filepath.Join(n.dir, "config")})
	}
	say(w)
	table(w, []string{"CONFIG SYNC OF", "GRPC", "DEBUG", "PID", "TABLES"}, rows)
}

// introduceConfigs prints what to try with them.
func (p *playground) introduceConfigs(w io.Writer) {
	if len(p.configs) == 0 {
		return
	}
	sayf(w, "\n  export %s=%s\n", configAddrVar, p.configAddresses())
	sayf(w, "  %[1]s topic create orders --queues 4\n  %[1]s put --topic orders hello\n"+
		"  %[1]s offset commit --group billing --topic orders --queue 0 --offset 0 --durable\n  %[1]s offset lag\n  %[1]s config status -w\n", p.a.name())
	sayf(w, "  %[1]s put --topic orders --delay 5s later\n  %[1]s consume --topic orders --group shipping\n", p.a.name())
	if len(p.configs) > 1 {
		sayf(w, "  %s config diff %s %s\n", p.a.name(), p.configs[0].listen, p.configs[1].listen)
	}
	say(w)
}
