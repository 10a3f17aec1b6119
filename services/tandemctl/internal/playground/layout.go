package playground

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// ledgerNodes is how many nodes a ledger has: the fewest of which one may be lost.
const ledgerNodes = 3

// layOut decides which processes make up each node. A node is a folder, which its processes share.
func (p *Playground) layOut() error {
	if p.Ledger {
		bin, err := serviceBinary("ledger", p.LedgerBin)
		for id := range ledgerNodes {
			p.Nodes = append(p.Nodes, p.process("ledger", bin, id, p.ledgerConfig))
		}
		return err
	}
	if p.Broker {
		return p.layOutBrokers()
	}
	bin, err := serviceBinary("storage", p.StorageBin)
	for id := range p.Slaves + 1 {
		p.Nodes = append(p.Nodes, p.process("storage", bin, id, p.storageConfig))
	}
	if err != nil || p.NoConfigSync {
		return err
	}
	bin, err = serviceBinary("configsync", p.ConfigSyncBin)
	for id := range p.Nodes {
		p.ConfigSyncs = append(p.ConfigSyncs, p.process("configsync", bin, id, p.configSyncConfig))
	}
	if err != nil || p.NoProxy {
		return err
	}
	if bin, err = p.proxyBinary(); bin != "" {
		p.Proxies = append(p.Proxies, p.process("proxy", bin, 0, p.proxyConfig))
	}
	return err
}

// process describes a service of the node with this id.
func (p *Playground) process(service, bin string, id int, config func(*Process) any) *Process {
	node := "master"
	switch {
	case p.Ledger:
		node = fmt.Sprintf("n%d", id)
	case id > 0:
		node = fmt.Sprintf("slave-%d", id)
	}
	name := node
	switch service {
	case "configsync":
		name += "'s config sync"
	case "proxy":
		name = service
	}
	return &Process{Name: name, ID: id, Bin: bin, node: node, service: service, config: config}
}

// proxyBinary returns "" if there is none. PATH is not searched: other programs have this name too.
func (p *Playground) proxyBinary() (string, error) {
	if p.ProxyBin != "" {
		return serviceBinary("proxy", p.ProxyBin)
	}
	storage := p.Nodes[0].Bin
	if bin, err := exec.LookPath(filepath.Join(filepath.Dir(storage), "proxy")); err == nil {
		return bin, nil
	}
	p.Report("no endpoint for RocketMQ's clients: there is no `proxy` beside " + storage + ", and no --proxy-bin")
	return "", nil
}

// serviceBinary finds a service's binary; name is what its flag says.
func serviceBinary(service, name string) (string, error) {
	if name != "" {
		if path, err := exec.LookPath(name); err == nil {
			return filepath.Abs(path)
		}
		return "", invalidf("--%s-bin %s is not an executable file", service, name)
	}
	self, err := os.Executable()
	if err != nil {
		return "", fmt.Errorf("find out where tandemctl is: %w", err)
	}
	beside := filepath.Join(filepath.Dir(self), service)
	if path, err := exec.LookPath(beside); err == nil {
		return path, nil
	}
	if path, err := exec.LookPath(service); err == nil {
		return filepath.Abs(path)
	}
	reason := "NO_" + strings.ToUpper(service) + "_BINARY"
	return "", errdefs.Newf(errdefs.NotFound, reason, "there is no `%s` binary beside tandemctl (%s) nor in PATH", service, filepath.Dir(self)).
		WithRemedy("build it in a checkout of Tandem, with `make build` or `go install ./services/%[1]s`, or name it with --%[1]s-bin", service)
}
