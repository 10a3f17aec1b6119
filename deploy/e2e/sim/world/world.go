package world

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
)

// Options describe a cluster.
type Options struct {
	Layout Layout
	Form   Form
	// AsyncFlush asks for ASYNC_FLUSH. Otherwise no configuration names a flushDiskType.
	AsyncFlush bool
	// DiskSync is the longest time of a sync on a healthy disk. It needs the runtime of package replay.
	DiskSync time.Duration
	// Rights are enforced, with the ClusterKey.
	Rights bool
	// Retention says what removes files during a run.
	Retention Retention
	// AgeLimit sets fileReservedTime to MaxLogAge, which only a wrong clock reaches. A Retention by age overrides it.
	AgeLimit bool
	// Archive has all groups archive into the Bucket, which tells the Auditor what it is asked to change.
	Archive bool
	Auditor Auditor
	// Expiry makes an hour of the archive's expiry last only ExpiryHour.
	Expiry bool
	// LargeMessages allows messages of the default maxMessageSize, in larger files.
	LargeMessages bool
	// Overload allows messages of 512 KiB, in files of 4 MiB, and lets disks have a rate.
	Overload bool
	// Crowd allows messages of 4 MiB, in files of 8 MiB, and gives the proxies a HeapLimit.
	Crowd bool
	// BoundsUnflushed sets maxUnflushedTime to a second.
	BoundsUnflushed bool
	// Quota limits the rate to a slave that lacks a file of the log, to one file a second.
	Quota bool
	// LocalRoutes has each proxy name itself in the routes of classic clients.
	LocalRoutes bool
	// Named has all configurations name the machines, whose addresses may then change.
	Named bool
	// AddsGroup makes the last broker group a new one, which only its own proxies list until ListAllGroups is called.
	AddsGroup bool
	// WitnessSync is how long each sync takes at a witness that is a process of its own.
	WitnessSync time.Duration
	// Spans takes the spans of all processes; nil: they export none.
	Spans *spantest.Recorder
	// Tap sees all bytes on the network. It may be nil.
	Tap simnet.Tap
	// Log takes each line that a process logs, and a line for each of its starts and ends.
	Log func(service, line string)
	// Truncating is called before a storage truncates its log. It may be nil.
	Truncating func()
	// Failed is called when a process panics, or ends with an error or by itself although no fault explains that.
	Failed func(service string, err error)
}

// Retention is what a cluster is asked to remove.
type Retention string

// The kinds of retention.
const (
	NoRetention Retention = ""
	// BySize limits each log to MaxLogSize.
	BySize Retention = "by size"
	// ByAge sets only fileReservedTime, to ShortAge, so that unread messages must stay. StrictlyByAge lets them go.
	ByAge         Retention = "by age"
	StrictlyByAge Retention = "strictly by age"
)

// Removes reports whether the cluster removes files during a run.
func (r Retention) Removes() bool { return r != NoRetention }

// World is a cluster. No exported field in this package changes, except Machine.Host. All methods of this package may
// be called concurrently.
type World struct {
	Options
	Net      *simnet.Net
	Machines []*Machine
	Groups   []*Group
	// Proxies are the machines of the main site that have a proxy.
	Proxies []*Machine
	// Bucket is nil without an archive.
	Bucket *Bucket

	// mu guards the state of all machines, services and processes.
	mu         wakeAllMutex
	running    sync.WaitGroup
	abandoned  bool
	allListed  bool
	drill      bool
	redirected bool
	lookupTime time.Duration
}

// Group is a broker group.
type Group struct {
	Name    string
	Nodes   []*Machine
	Witness *Machine // nil: it has none
	Standby *Machine // nil: it has none
}

// Replicas returns the machines that have the group's log: the nodes, and then the standby.
func (g *Group) Replicas() []*Machine {
	if g.Standby == nil {
		return g.Nodes
	}
	return append(slices.Clone(g.Nodes), g.Standby)
}

// Members returns the machines on which the group depends.
func (g *Group) Members() []*Machine {
	if g.Witness == nil {
		return g.Nodes
	}
	return append(slices.Clone(g.Nodes), g.Witness)
}

// New makes the machines of a cluster, with empty disks.
func New(o Options) *World {
	w := &World{Options: o, Net: new(simnet.Net)}
	for i := range o.Layout.Groups {
		letter := string(rune('a' + i))
		g := &Group{Name: "broker-" + letter}
		for id := range o.Layout.Nodes {
			g.Nodes = append(g.Nodes, w.newMachine(fmt.Sprint(letter, id)))
		}
		w.Groups = append(w.Groups, g)
	}
	w.placeWitnesses()
	for _, g := range w.Groups {
		for id, m := range g.Nodes {
			if o.Form == Brokers {
				m.install("broker", func() program { return w.broker(g, id) })
				w.Proxies = append(w.Proxies, m)
			} else {
				m.install("storage", func() program { return w.storage(g, id) })
				m.install("configsync", func() program { return w.configSync(g, id) })
			}
		}
	}
	for _, name := range o.Layout.separateProxies(o.Form) {
		m := w.newMachine(name)
		m.install("proxy", func() program { return w.proxy(m) })
		w.Proxies = append(w.Proxies, m)
	}
	if o.Layout.Standby {
		w.placeStandby(w.Groups[0])
	}
	if o.Archive {
		w.Bucket = &Bucket{w: w, host: w.Net.NewHost(), objects: objects{}}
	}
	return w
}

func (w *World) placeWitnesses() {
	switch {
	case !w.Layout.Witness:
	case len(w.Groups) == 1:
		m := w.newMachine("w")
		m.install("witness", w.witness)
		m.Services[0].syncTime = w.WitnessSync
		w.Groups[0].Witness = m
	default:
		for i, g := range w.Groups {
			g.Witness = w.Groups[(i+1)%len(w.Groups)].Nodes[0]
		}
	}
}

// Zone returns the machines of a zone, in a layout that has zones. Zone 0 has the first master of each broker group.
func (w *World) Zone(zone int) (machines []*Machine) {
	for i := zone; i < len(w.Machines); i += w.Layout.Nodes {
		machines = append(machines, w.Machines[i])
	}
	return machines
}

// Run runs all services until ctx ends. It then kills them, and waits until their goroutines have ended.
func (w *World) Run(ctx context.Context) {
	w.Net.SetTap(w.Tap)
	if w.Archive {
		w.running.Go(func() { w.Bucket.run(ctx) })
	}
	for _, m := range w.Machines {
		for _, s := range m.Services {
			w.running.Go(func() { s.supervise(ctx) })
		}
	}
	w.running.Wait()
}

// ListAllGroups enters the new broker group into the configuration of all proxies, which read it when they start.
func (w *World) ListAllGroups() {
	defer w.lock()()
	w.allListed = true
}

// ListsAllGroups reports whether the configuration of a machine's proxy has all broker groups.
func (w *World) ListsAllGroups(m *Machine) bool {
	defer w.lock()()
	return !w.AddsGroup || w.allListed || slices.Contains(w.Groups[len(w.Groups)-1].Nodes, m)
}

// GroupsListedBy returns the broker groups in the configuration of a machine's proxy.
func (w *World) GroupsListedBy(m *Machine) []*Group {
	if w.ListsAllGroups(m) {
		return w.Groups
	}
	return w.Groups[:len(w.Groups)-1]
}

// Abandoned reports whether a fault has kept a process from stopping in time, so that its goroutines are left.
func (w *World) Abandoned() bool {
	defer w.lock()()
	return w.abandoned
}

func (w *World) lock() (unlock func()) {
	w.mu.Lock()
	return w.mu.Unlock
}
