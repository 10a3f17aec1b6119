package sim

import (
	"slices"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

// This file says what a step of an ordinary day may cost. Each time is in the manual, or is a timer of the clients.
const (
	// plannedPause is the longest pause of a broker group in a planned change of its master.
	plannedPause = time.Second
	// offsetTime is how often the master saves offsets, and how often a classic consumer commits them.
	offsetTime = 5 * time.Second
	// requestTime is the timeout of a client's request, and a consumer's pause after a failure.
	requestTime = 3 * time.Second
	// pullHoldTime is the longest time for which a classic consumer lets its pull wait.
	pullHoldTime = 20 * time.Second
	// rebalanceTime is how often classic consumers divide their queues, and renew their locks.
	rebalanceTime = 20 * time.Second
	// Lite consumers go on liteTime after a master's crash, and unreportedTime after one that has taken a proxy too.
	liteTime, unreportedTime = 7 * time.Second, 20 * time.Second
)

// departure is how a machine goes away.
type departure int

const (
	stops departure = iota
	crashes
	fallsSilent
)

// impact is what a step has taken from the cluster. The zero value is a step that no application may notice.
type impact struct {
	at  time.Time
	how departure
	// elections and pauses bound the new epochs of each broker group, and its time without a confirmed put.
	elections map[*world.Group]int
	pauses    map[*world.Group]time.Duration
	// queued is how long a put may also wait behind a load.
	queued time.Duration
	// outdated is the age of the offsets with which a node may serve consumers in place of a master.
	outdated time.Duration
	// down are the broker groups whose layout does not bear the step, so that they wait for its end.
	down []*world.Group
	// The machines had a master, a proxy, and a proxy that the routes of classic clients may name.
	master, proxy, routed bool
	// heldPulls says that a former master's proxy has fallen silent while it may hold pulls that came by an old route.
	heldPulls bool
	// misnamed says that the nodes of a pair run and cannot find each other, so the slave serves beside its master.
	misnamed bool
	// outnumbered says that a running master has lost its slaves, which stand in when they return and cannot follow it.
	// An acting master can repeat messages (services/configsync/docs/COORDINATOR.md#without-a-master).
	outnumbered bool
	// membersChange says that consumers have started.
	membersChange bool
}

// impactOf is called just before some machines go away.
func (e *episode) impactOf(how departure, machines ...*world.Machine) impact {
	cost := impact{at: time.Now(), how: how, elections: map[*world.Group]int{}, pauses: map[*world.Group]time.Duration{}}
	gone := machineSet{}
	for _, m := range machines {
		gone[m] = true
	}
	for _, g := range e.world.Groups {
		v := e.now.viewOf(g)
		master := gone[v.master]
		if how == fallsSilent && gone[v.previous] && slices.Contains(e.world.Proxies, v.previous) {
			cost.heldPulls = cost.heldPulls || time.Since(v.since) < classicMoveTime+pullHoldTime
		}
		if master {
			cost.master, cost.elections[g] = true, 1
		}
		if !master && len(g.Nodes)-gone.count(g.Nodes) > e.Layout.Required {
			continue
		}
		cost.pauses[g] = []time.Duration{stops: plannedPause, crashes: crashBound, fallsSilent: silenceBound}[how]
		if !e.Layout.Failover || gone.count(g.Members()) > e.Layout.Required {
			cost.down = append(cost.down, g)
			if e.Layout.Failover { // A master that too few slaves can reach is replaced, also one that has just taken over.
				cost.elections[g]++
			}
		}
	}
	cost.proxy = gone.count(e.world.Proxies) > 0 && (how != stops || len(cost.down) > 0)
	cost.routed = cost.proxy && (cost.master || e.Form == world.Services)
	return cost
}

// untilNow is called when the machines are back.
func (i impact) untilNow() impact {
	for _, g := range i.down {
		i.pauses[g] = time.Since(i.at) + groupBound
	}
	return i
}

// outage returns for how long requests may fail because a broker group pauses. Proxies hide a short pause.
func (i impact) outage() (longest time.Duration) {
	for _, pause := range i.pauses {
		if pause > requestTime {
			longest = max(longest, pause+requestTime)
		}
	}
	return longest
}

// search returns for how long a client may be without a proxy that serves it.
func (i impact) search(classic bool) time.Duration {
	switch {
	case classic && i.routed && i.how == fallsSilent: // Its first request for a route may go to the silent machine.
		return i.outage() + 2*classicMoveTime
	case classic && (i.routed || len(i.down) > 0):
		return i.outage() + classicMoveTime + requestTime
	case classic || !i.proxy:
		return i.outage()
	case i.how == fallsSilent:
		return max(i.outage(), grpcMoveTime+requestTime)
	default:
		return i.outage() + requestTime
	}
}

func (i impact) allowance(step string, s apps.Stream) judge.Allowance {
	return judge.Allowance{
		Step: step, Topic: s.Topic, At: i.at, Sends: i.sends(s), Waits: i.waits(s), Repeats: i.repeats(s),
		StandIn: i.master && (i.how == fallsSilent || i.misnamed) || i.outnumbered,
	}
}

func (i impact) sends(s apps.Stream) time.Duration { return i.search(s.Classic) }

func hasClassicGroup(s apps.Stream) bool { return s.Classic && s.Type != v2.MessageType_LITE }

func (i impact) waits(s apps.Stream) time.Duration {
	if hasClassicGroup(s) {
		return i.classicWaits(s.Type == v2.MessageType_FIFO)
	}
	search, lostMaster := i.search(false), i.master && i.how != stops
	switch {
	case i.membersChange: // The applications report their own absences. A push consumer then asks for its queues.
		return requestTime
	case i.proxy && (i.how == fallsSilent || s.Type == v2.MessageType_FIFO):
		return search + heldTime
	case i.proxy:
		return i.outage() + unreportedTime
	case lostMaster && slices.Contains([]v2.MessageType{v2.MessageType_LITE, v2.MessageType_FIFO}, s.Type):
		return search + liteTime
	case lostMaster:
		return max(search, crashBound)
	default:
		return search
	}
}

func (i impact) classicWaits(ordered bool) time.Duration {
	waits := i.search(true)
	if i.routed && i.how == fallsSilent || i.heldPulls { // The last pull by the old route gets no answer.
		waits += pullTime
	}
	if i.membersChange || ordered && waits > 0 {
		waits += rebalanceTime
	}
	return waits
}

// repeats returns how long before the step a message may have been consumed that comes again.
func (i impact) repeats(s apps.Stream) (back time.Duration) {
	if i.master && i.how != stops {
		back = offsetTime
	}
	if hasClassicGroup(s) && (back > 0 || i.routed || i.membersChange) {
		back += offsetTime
	}
	if back > 0 || i.proxy && !hasClassicGroup(s) || i.membersChange || len(i.down) > 0 {
		back += time.Second // An acknowledgement may be on its way.
	}
	return back + i.outdated
}
