package cli

import (
	"slices"

	"github.com/tandemlog/tandem/services/tandemctl/internal/playground"
)

// playEvent is a line that the playground prints with -o json. Only the event "ready" has the addresses.
type playEvent struct {
	Event string `json:"event"`
	Dir   string `json:"dir"`
	// Endpoint is the address for RocketMQ's clients.
	Endpoint    string   `json:"endpoint,omitempty"`
	Storages    []string `json:"storages,omitempty"`
	ConfigSyncs []string `json:"configsyncs,omitempty"`
	Proxies     []string `json:"proxies,omitempty"`
	Ledgers     []string `json:"ledgers,omitempty"`
	Console     string   `json:"console,omitempty"`
	OTLP        string   `json:"otlp,omitempty"`
	Account     string   `json:"account,omitempty"`
	Secret      string   `json:"secret,omitempty"`

	Processes []playProcess `json:"processes,omitempty"`
}

// playProcess describes one process of the playground.
type playProcess struct {
	Name    string `json:"name"`
	Address string `json:"address"`
	Debug   string `json:"debug"`
	PID     int    `json:"pid"`
	Log     string `json:"log"`
}

func describeProcess(n *playground.Process) playProcess {
	return playProcess{Name: n.Name, Address: n.Listen, Debug: n.DebugListen, PID: n.PID(), Log: n.LogFile}
}

func (p *play) readyEvent() playEvent {
	e := playEvent{
		Event: "ready", Storages: playground.Addresses(p.Nodes), ConfigSyncs: playground.Addresses(p.ConfigSyncs),
		Proxies: playground.Addresses(p.Proxies), Console: p.ConsoleListen, OTLP: p.OTLPListen,
	}
	if p.Ledger {
		e.Storages, e.Ledgers = nil, e.Storages
	}
	if p.Rights {
		e.Account, e.Secret = playground.Admin, p.Secret
	}
	for _, n := range p.Proxies {
		if e.Endpoint == "" || n.ID == p.Master.ID {
			e.Endpoint = n.Listen
		}
	}
	processes := slices.Concat(p.Nodes, p.Witnesses)
	if !p.Broker {
		processes = slices.Concat(processes, p.ConfigSyncs, p.Proxies)
	}
	for _, n := range processes {
		e.Processes = append(e.Processes, describeProcess(n))
	}
	return e
}

func (p *play) printEvent(e playEvent) {
	e.Dir = p.Dir
	_ = printJSON(p.a.out, e) // The command reports a failed output at its end.
}
