package sim

import (
	"fmt"
	"hash/crc32"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/replay"
	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
)

// Distance says whether the healthy cluster of a run has the delays of real networks and disks.
type Distance string

// A Near cluster is as fast as loopback, and a Far one is not. Mixed makes one of the two forms far, for each seed and
// layout. The zero value stands for Near.
const (
	Near  Distance = "near"
	Far   Distance = "far"
	Mixed Distance = "mixed"
)

// FindDistance returns the distance of a name.
func FindDistance(name string) (Distance, error) {
	if all := []Distance{Near, Far, Mixed}; !slices.Contains(all, Distance(name)) {
		return "", fmt.Errorf("there is no distance %q; choose from %v", name, all)
	}
	return Distance(name), nil
}

func (o Options) isFar() bool {
	dice := rand.New(rand.NewPCG(o.Seed, uint64(crc32.ChecksumIEEE([]byte(o.Layout.Name)))))
	return o.Distance == Far || o.Distance == Mixed && pick(dice, world.Forms()) == o.Form
}

// What a far run adds to the bounds of a near one.
const (
	// A change of the master takes round trips between the nodes, round trips to the witness, and syncs.
	changeTrips, witnessTrips, changeSyncs = 10, 4, 22
	// A client that connects and is served takes round trips on the whole way to a slave, and syncs.
	requestTrips, requestSyncs = 4, 2
)

const (
	// zoneRate is the bytes a second of a link within a site.
	zoneRate   = 100e6
	linkBuffer = 256 << 10
)

// conditions are what a healthy cluster has to live with. The zero value stands for a near run.
type conditions struct {
	far bool
	// zone is the round trip within a site. The others are the round trips from a site to all nearer ones. In the layout
	// mutual, the second broker group is at the witness's site.
	zone, thirdNode, witness, standby, proxies, clients time.Duration
	// farNode is the place of the third node in its broker group.
	farNode int
	// rate is the bytes a second of a link between sites.
	rate int
	// sync is the time of a sync on the slowest disks.
	sync time.Duration
	// lookup is how long the servers wait for the address of a host name; 0: a full simulation has no names.
	lookup time.Duration
	// slowAtStart says that lookups are already slow when the cluster starts for the first time.
	slowAtStart bool
}

// chooseConditions has dice of its own, so that it changes no plan of faults.
func chooseConditions(o Options, stream uint64) conditions {
	if !o.isFar() {
		return conditions{}
	}
	dice := rand.New(rand.NewPCG(^stream, o.Seed))
	millisecondsIf := func(applies bool, choices ...time.Duration) time.Duration {
		if chosen := pick(dice, choices); applies {
			return chosen * time.Millisecond
		}
		return 0
	}
	return conditions{
		far: true, zone: millisecondsIf(true, 1, 2, 5, 5), rate: pick(dice, []int{5e6, 5e6, 25e6}),
		thirdNode: millisecondsIf(o.Layout.Nodes == 3, 0, 20, 80, 80), farNode: dice.IntN(3),
		witness: millisecondsIf(o.Layout.Witness, 0, 40, 150, 150),
		standby: millisecondsIf(o.Layout.Standby, 20, 80, 150, 150),
		proxies: millisecondsIf(o.Form == world.Services, 0, 40, 80, 150),
		clients: millisecondsIf(true, 0, 0, 40, 150),
		sync:    millisecondsIf(replay.Available(), 2, 8, 20, 20),
		lookup:  millisecondsIf(true, 0, 30, 1000, 5000, 6000), slowAtStart: dice.IntN(3) == 0,
	}
}

func (c conditions) String() string {
	return fmt.Sprintf("round trips take %v in a site, %v to a%d, %v to a witness, %v to a standby, %v to separate "+
		"proxies and %v to the clients; links between sites carry %d MB/s; a sync takes up to %v; a lookup takes %v, "+
		"also at the start: %t", c.zone, c.thirdNode, c.farNode, c.witness, c.standby, c.proxies, c.clients, c.rate/1e6,
		c.sync, c.lookup, c.slowAtStart)
}

// nodeTrip returns the longest round trip between the nodes of a broker group.
func (c conditions) nodeTrip() time.Duration { return max(c.zone, c.thirdNode) }

// changeDelay returns by how much a pause of a broker group may be longer than in a near run.
func (c conditions) changeDelay() time.Duration {
	return changeTrips*c.nodeTrip() + witnessTrips*c.witness + changeSyncs*c.sync
}

// switchDelay is changeDelay for a switch of sites.
func (c conditions) switchDelay() time.Duration {
	return changeTrips*max(c.nodeTrip(), c.standby) + changeSyncs*c.sync
}

// proxyTrip returns the longest round trip from a proxy of the main site to a master.
func (r *run) proxyTrip() time.Duration {
	c := r.conditions
	if r.Layout.Groups > 1 {
		return max(c.nodeTrip(), c.proxies, c.witness)
	}
	return max(c.nodeTrip(), c.proxies)
}

// clientPause returns the longest pause of a client in an event that applications must not notice.
func (r *run) clientPause() time.Duration { return unnoticedPause + r.requestDelay() }

// requestDelay returns by how much a client may wait longer than in a near run.
func (r *run) requestDelay() time.Duration {
	c := r.conditions
	wholeWay := max(c.clients, r.proxyTrip()) + r.proxyTrip() + c.nodeTrip()
	return requestTrips*wholeWay + requestSyncs*c.sync
}

// site is where a host stands. Without a distance, it is a part of the main site.
type site struct {
	name     string
	distance time.Duration
}

func (r *run) siteOf(m *world.Machine) site {
	switch c, g := r.conditions, r.world.Groups[0]; {
	case m == g.Standby:
		return site{"standby", c.standby}
	case slices.Index(g.Nodes, m) == c.farNode:
		return site{"third node", c.thirdNode}
	case slices.Contains(g.Nodes, m):
		return site{"main", 0}
	case m == g.Witness || r.groupOf(m) != nil:
		return site{"witness", c.witness}
	default:
		return site{"proxies", c.proxies}
	}
}

func (c conditions) pathBetween(a, b site) simnet.Path {
	path := simnet.Path{RoundTrip: c.zone, Rate: zoneRate}
	if distance := max(a.distance, b.distance); a != b && distance > 0 {
		path = simnet.Path{RoundTrip: distance, Rate: c.rate}
	}
	if replay.Available() {
		path.Buffer = linkBuffer
	}
	return path
}

// layPaths connects the machines and the clients. It is called again whenever a machine has got another host.
func (r *run) layPaths() { r.layPathsOf(r.conditions) }

func (r *run) layPathsOf(c conditions) {
	if !c.far {
		return
	}
	for i, m := range r.world.Machines {
		m.Host.SetPath(r.clients, c.pathBetween(r.siteOf(m), site{"clients", c.clients}))
		for _, other := range r.world.Machines[:i] {
			m.Host.SetPath(other.Host, c.pathBetween(r.siteOf(m), r.siteOf(other)))
		}
	}
}

// applyConditions is called before the machines start. One machine in four has faster disks than the others.
func (r *run) applyConditions() {
	c := r.conditions
	if !c.far {
		return
	}
	r.countCase("far runs", "%v", c)
	r.layPaths()
	for i, m := range r.world.Machines {
		if (r.Seed+uint64(i))%4 > 0 {
			m.SetSyncTime(c.sync - r.world.DiskSync)
		}
	}
	if c.slowAtStart {
		r.world.SetLookupTime(c.lookup)
	}
}
