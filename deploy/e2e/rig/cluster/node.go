package cluster

import (
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
)

// The services of a node, by the names of their programs.
const (
	Storage    = "storage"
	ConfigSync = "configsync"
	Proxy      = "proxy"
)

// Form is how a node runs.
type Form int

// The forms.
const (
	Services Form = iota // a process for the storage, and one for each service that was added
	Broker               // one process, which always has all three services
	Mixed                // Broker for a node with an even id, else Services
)

// Of returns the form of the node with this id: Services or Broker.
func (f Form) Of(id int) Form {
	if f == Mixed {
		return []Form{Broker, Services}[id%2]
	}
	return f
}

// Node is a node of a broker group. Changed settings hold from the next start of a process.
type Node struct {
	ID                                int
	Name, Dir                         string
	Addr, HAAddr, SyncAddr, ProxyAddr string

	launcher  *Launcher
	form      Form
	bin       string
	peers     []string
	services  []string
	settings  map[string][]string        // by service
	processes map[string]*faults.Process // of the current form, by program
}

// Node returns a node by itself on a folder, with a storage. It is not started.
func (l *Launcher) Node(id int, dir string) *Node {
	n := &Node{
		ID: id, Name: fmt.Sprint("n", id), Dir: dir,
		Addr: l.Addr(), HAAddr: l.Addr(), SyncAddr: l.Addr(), ProxyAddr: l.Addr(),
		launcher: l, services: []string{Storage},
	}
	n.peers, n.settings = []string{n.Addr}, map[string][]string{
		Storage:    {"listen=" + n.Addr, "haListen=" + n.HAAddr},
		ConfigSync: {"listen=" + n.SyncAddr, "storage.address=" + n.Addr},
		Proxy:      {"listen=" + n.ProxyAddr},
	}
	l.nodes = append(l.nodes, n)
	n.SetForm(l.Form, l.Bin)
	return n
}

// Set adds settings of a service.
func (n *Node) Set(service string, settings ...string) {
	n.settings[service] = append(n.settings[service], settings...)
	n.configure()
}

// SetPeers sets the addresses at which the node reaches the storages of its group, in the order of their ids.
func (n *Node) SetPeers(addrs []string) {
	n.peers = addrs
	n.Set(Storage, "ha.peers="+strings.Join(addrs, ","))
}

// Add lets the node have a service, with these settings, and returns its process.
func (n *Node) Add(service string, settings ...string) *faults.Process {
	if !slices.Contains(n.services, service) {
		n.services = append(n.services, service)
	}
	n.Set(service, settings...)
	return n.Process(service)
}

// Process returns the process that runs a service; nil if the node does not have that service.
func (n *Node) Process(service string) *faults.Process {
	if n.form == Broker {
		service = "broker"
	}
	return n.processes[service]
}

// Storage is Process(Storage).
func (n *Node) Storage() *faults.Process { return n.Process(Storage) }

// Sync is Process(ConfigSync).
func (n *Node) Sync() *faults.Process { return n.Process(ConfigSync) }

// Processes returns all processes, that of the storage first.
func (n *Node) Processes() (all []*faults.Process) {
	for _, service := range n.services {
		all = append(all, n.Process(service))
	}
	return slices.Compact(all)
}

// SetForm replaces the processes of a stopped node by those of a form, from the binaries in bin.
func (n *Node) SetForm(form Form, bin string) {
	old := n.Processes()
	n.launcher.processes = slices.DeleteFunc(n.launcher.processes,
		func(p *faults.Process) bool { return slices.Contains(old, p) })
	n.form, n.bin, n.processes = form.Of(n.ID), bin, map[string]*faults.Process{}
	n.configure()
}

// Turn stops a running node as an operator does, and starts it in a form, on the same folder and ports.
func (n *Node) Turn(form Form, bin string) error {
	if err := errors.Join(faults.Terminate(Patience, n.Processes()...), n.launcher.Deaths()); err != nil {
		return err
	}
	n.SetForm(form, bin)
	return faults.Resume(n.Processes()...)
}

// configure makes the processes that the node lacks, and gives all of them their settings.
func (n *Node) configure() {
	root, name := "storePathRootDir="+n.Dir, "brokerName="+n.launcher.Broker
	if n.form == Broker {
		all := []string{root, name, "nodes=" + strings.Join(n.peers, ","), fmt.Sprint("node=", n.ID)}
		for _, service := range []string{Storage, ConfigSync, Proxy} {
			for _, s := range n.settingsOf(service) {
				all = append(all, service+"."+s)
			}
		}
		n.configureProcess("broker", all)
		return
	}
	for _, service := range n.services {
		all := n.settingsOf(service)
		if service != Proxy {
			all = append([]string{root, name, fmt.Sprint("brokerId=", n.ID)}, all...)
		}
		n.configureProcess(service, all)
	}
}

func (n *Node) settingsOf(service string) []string {
	return append(n.launcher.securitySettings(service), n.settings[service]...)
}

func (n *Node) configureProcess(program string, settings []string) {
	if n.processes[program] == nil {
		n.processes[program] = n.launcher.Process(program, fmt.Sprint(program, n.ID))
		n.processes[program].Bin = filepath.Join(n.bin, program)
	}
	n.processes[program].Settings = slices.Concat(n.launcher.Common, settings)
}
