package brokers

import (
	"slices"
	"sync"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/network"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Options are the settings of a Set.
type Options struct {
	// Advertise has the host:port at which clients reach a broker group, by its name; "" stands for all other groups.
	Advertise map[string]string
	// Network looks up the hosts of Advertise.
	Network *network.Network
	// PortsWithoutAdvertise are the ports whose clients reach the proxy directly, so Advertise does not apply to them.
	PortsWithoutAdvertise []int
	// PortByBroker has the port that serves only one broker group, by its name.
	PortByBroker map[string]uint16
	// LogFailure logs an error that concerns no particular client, unless it is nil.
	LogFailure func(what string, err error)
}

// Set has all broker groups. Its methods may be called concurrently.
type Set struct {
	opts          Options
	core          *core.Core
	brokers       []*Broker
	resolvedHosts sync.Map // the host of an advertised address -> netip.Addr
}

// NewSet makes a Broker for each of the routed broker groups.
func NewSet(o Options, c *core.Core, routed []*route.Broker) *Set {
	s := &Set{opts: o, core: c}
	for i, r := range routed {
		b := &Broker{
			Broker: r, Index: i, set: s, firstClassicUse: syncx.NewEvent(),
			reportWakeup: syncx.NewWakeup(), notesToOtherProxies: make(chan *configsyncv1.ClientNote),
		}
		b.lastCoordinator.Store(&coordinator.Serving{})
		b.setAdvertisedAddr(o)
		s.brokers = append(s.brokers, b)
	}
	return s
}

// All returns all broker groups. The caller must not change the result.
func (s *Set) All() []*Broker { return s.brokers }

// ByName returns the broker group of a name, or nil.
func (s *Set) ByName(name string) *Broker {
	for _, b := range s.brokers {
		if b.Name == name {
			return b
		}
	}
	return nil
}

// Reachable returns the broker groups whose config sync has a leader, or all if none has one.
func (s *Set) Reachable() []*Broker {
	if led := slices.DeleteFunc(slices.Clone(s.brokers), (*Broker).LacksConfigLeader); len(led) > 0 {
		return led
	}
	return s.brokers
}

// SilentLast orders broker groups for a question that any coordinator can answer. The stream to a frozen coordinator
// stays open for a long time. The caller must not change the result.
func SilentLast(brokers []*Broker) []*Broker {
	if len(brokers) < 2 || !slices.ContainsFunc(brokers, (*Broker).Silent) {
		return brokers
	}
	var answering, silent []*Broker
	for _, b := range brokers {
		if b.Silent() {
			silent = append(silent, b)
		} else {
			answering = append(answering, b)
		}
	}
	return append(answering, silent...)
}

// ConnectCoordinators has the streams to all coordinators opened, unless they are open.
func (s *Set) ConnectCoordinators() {
	for _, b := range s.brokers {
		b.firstClassicUse.Fire()
	}
}
