package sim

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/sim/apps"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

// The bounds on service. Each counts from the last change of a fault that concerns the group or the client.
const (
	// groupBound is the slowest failover of the manual, 9 s after a write that hangs, and 6 s for the next probe and
	// for a process that must start again.
	groupBound = 15 * time.Second
	// A gRPC client leaves a silent proxy after two failed heartbeats, and a classic client with its next route.
	grpcMoveTime, classicMoveTime = 25 * time.Second, 30 * time.Second
	// cutOffTime is after how long a proxy that does not reach the master sends its clients away.
	cutOffTime = 11 * time.Second
	// sendTime is a producer's pause, and a try that is under way.
	sendTime = 9 * time.Second
	// A gRPC consumer gives a receive up after receiveTime, and a classic consumer a pull after pullTime.
	receiveTime, pullTime = 15 * time.Second, 30 * time.Second
	// heldTime is for how long an ordered queue waits for a batch whose answer or whose proxy was lost.
	heldTime = 45 * time.Second
	// lastNodeBound is the 8 s until a slave stands in, a receive at each of five proxies, and an invisible time.
	lastNodeBound = time.Minute
	// longestBound is at least each of the others.
	longestBound = 80 * time.Second
	// statusBound is for how long puts may fail while the status reports no problem.
	statusBound = 10 * time.Second
)

// boundOf returns within what the producer or the consumer of a stream has to be served. A gRPC client moves while its
// broker group recovers. A classic client may need the route from after the recovery.
func boundOf(s apps.Stream, isProducer bool) time.Duration {
	switch {
	case isProducer && s.Classic:
		return cutOffTime + classicMoveTime + sendTime
	case isProducer:
		return grpcMoveTime + sendTime
	case s.Type == v2.MessageType_LITE:
		return longestBound
	case s.Classic:
		return groupBound + classicMoveTime + pullTime
	case s.Type == v2.MessageType_FIFO:
		return grpcMoveTime + heldTime
	default:
		return grpcMoveTime + sendTime + receiveTime
	}
}

// demand is service that the manual promises under the present faults.
type demand struct {
	check judge.Check
	who   string
	// since is when the clock began, and served when the service was last given.
	since, served time.Time
	bound         time.Duration
}

func (d demand) broken() bool { return min(time.Since(d.since), time.Since(d.served)) > d.bound }

func (d demand) String() string {
	return fmt.Sprintf("%s was not served for %.0f s, and the bound is %v", d.who, time.Since(d.served).Seconds(), d.bound)
}

// groupDemands returns what the broker groups owe. The caller holds mu, as for all methods in this file.
func (s *situation) groupDemands() (all []demand) {
	for _, g := range s.world.Groups {
		v := s.views[g]
		if !s.healthySince.IsZero() {
			all = append(all, demand{judge.StatusWrong, "the healthy " + g.Name, s.healthySince, v.lastPut, statusBound})
		}
		if s.mustServe(g) {
			all = append(all, demand{judge.GroupStalls, g.Name, v.disturbed, v.lastPut, groupBound})
		} else if s.vouched == g {
			who := g.Name + ", whose failover was ready,"
			all = append(all, demand{judge.StatusWrong, who, s.changed, v.lastPut, 2 * groupBound})
		}
	}
	return all
}

// clientDemands returns what the clients are owed. served has when each of them was last served.
func (s *situation) clientDemands(served map[string]time.Time) (all []demand) {
	if s.hasLastNode() {
		since := latest(s.changed, s.pastBack, s.awaitedBucket[probeTopic])
		all = append(all, demand{judge.ClientStalls, "the probes' consumer", since, s.lastReceive, lastNodeBound})
	}
	if !s.mustServeClients() {
		return all
	}
	for _, name := range slices.Sorted(maps.Keys(served)) {
		stream, isProducer := streamOf(name)
		since := s.clientsDisturbed
		if !isProducer {
			since = latest(since, s.pastBack, s.awaitedBucket[name])
		}
		all = append(all, demand{judge.ClientStalls, name, since, served[name], boundOf(stream, isProducer)})
	}
	return all
}

// streamOf takes the name of an application.
func streamOf(name string) (_ apps.Stream, isProducer bool) {
	topic, role, _ := strings.Cut(name, "/")
	streams := apps.Streams()
	return streams[slices.IndexFunc(streams, func(s apps.Stream) bool { return s.Topic == topic })], role == "producer"
}

// noteMishap restarts the clocks of the waiting consumers that are behind the local log. No archive has lite topics.
func (r *run) noteMishap(served map[string]time.Time) {
	s, mishap := r.now, lastMishap(r.world)
	note := func(name string, served, position time.Time) {
		if mishap.After(latest(served, s.awaitedBucket[name])) && r.history.RemovedSince(position) {
			s.awaitedBucket[name] = mishap
		}
	}
	note(probeTopic, s.lastReceive, s.probePosition)
	for name, at := range served {
		if stream, isProducer := streamOf(name); mishap.After(at) && !isProducer && stream.Type != v2.MessageType_LITE {
			note(name, at, r.apps.Position(name))
		}
	}
}

// lastMishap returns until when a consumer may have waited for the bucket, as only the archive had its next message.
func lastMishap(w *world.World) time.Time {
	if !w.Archive || !w.Retention.Removes() {
		return time.Time{}
	}
	return w.Bucket.LastMishap()
}

func latest(times ...time.Time) time.Time { return slices.MaxFunc(times, time.Time.Compare) }

// restartClocks restarts the bounds of those whom a change of these machines concerns, or who were owed nothing so far.
// It is called before the change is noted.
func (s *situation) restartClocks(machines []*world.Machine) {
	isProxy := func(m *world.Machine) bool { return slices.Contains(s.world.Proxies, m) }
	if !s.mustServeClients() || slices.ContainsFunc(machines, isProxy) {
		s.clientsDisturbed = time.Now()
	}
	for g, v := range s.views {
		if !s.mustServe(g) || slices.ContainsFunc(machines, func(m *world.Machine) bool { return s.dependsOn(g, m) }) {
			v.disturbed, s.clientsDisturbed = time.Now(), time.Now()
		}
	}
}

// beginProbes starts the bounds of the broker groups, which get no put while the tables are created. It takes mu.
func (s *situation) beginProbes() {
	defer s.lock()()
	for _, g := range s.world.Groups {
		s.views[g].disturbed = time.Now()
	}
}

// dependsOn reports whether a fault of a machine may pause a group. A slave that the master does not wait for, and a
// witness, matter only while the group has to do without another member.
func (s *situation) dependsOn(g *world.Group, m *world.Machine) bool {
	v, required := s.views[g], s.world.Layout.Required
	switch {
	case v.master == g.Standby:
		return m == g.Standby
	case !slices.Contains(g.Members(), m):
		return false
	case m == v.master || !v.serves || s.promoted[m] || m != g.Witness && len(g.Nodes) == required+1:
		return true
	}
	return required > 0 && slices.ContainsFunc(g.Members(), func(other *world.Machine) bool {
		return other != m && (s.harmed(other) || s.incomplete[other] || time.Since(s.touched[other]) < groupBound)
	})
}

// crawls reports whether a machine is so slow that calls time out, and yet answers too often to count as failed.
func (s *situation) crawls(m *world.Machine) bool {
	return slices.ContainsFunc(s.active, func(h *harm) bool { return h.severe && slices.Contains(h.machines, m) })
}

// mustServe reports whether the group has to take puts.
func (s *situation) mustServe(g *world.Group) bool {
	failed := slices.DeleteFunc(slices.Clone(g.Members()), func(m *world.Machine) bool {
		return !s.harmed(m) && !s.incomplete[m]
	})
	heldUp := slices.ContainsFunc(failed, func(m *world.Machine) bool { return s.crawls(m) && s.dependsOn(g, m) })
	switch layout, v := s.world.Layout, s.views[g]; {
	case v.master == g.Standby:
		return !s.harmed(g.Standby)
	case heldUp || v.conflict:
		return false
	case s.promoted.count(failed) > 0 && (!layout.Failover || s.forced.count(failed) > 0):
		return false // the other nodes may have promised to follow it, and no election replaces it
	case layout.Failover:
		return len(failed) <= layout.Required && s.wasAlone.count(failed) == 0
	case layout.Required > 0:
		return len(failed) == 0
	default: // after a crash an asynchronous master does not wait for its slave
		return !slices.Contains(failed, v.master)
	}
}

func (s *situation) untouched(m *world.Machine) bool { return s.touched[m].IsZero() }

// mustServeClients reports whether each client has to be served. While faults last, that takes a proxy and tables that
// the episode has not touched, as a node that was away may lack topics. No client leaves a proxy that only crawls.
func (s *situation) mustServeClients() bool {
	if g := s.world.Groups[0]; s.world.Redirected() {
		return s.views[g].master == g.Standby && s.mustServe(g)
	}
	for _, g := range s.world.Groups {
		touched := slices.DeleteFunc(slices.Clone(g.Members()), s.untouched)
		hasTables := len(touched) <= max(s.world.Layout.Required, 1) || s.forced[s.views[g].master]
		if !s.mustServe(g) || len(s.active) > 0 && !hasTables {
			return false
		}
	}
	return len(s.active) == 0 ||
		slices.ContainsFunc(s.world.Proxies, s.untouched) && !slices.ContainsFunc(s.world.Proxies, s.crawls)
}

// hasLastNode reports whether clients reach a proxy and a node that the episode has not touched. That node has to
// serve consumers, however many machines are lost, unless the proxy does not know its broker group yet.
func (s *situation) hasLastNode() bool {
	hasNode := func(g *world.Group) bool {
		v := s.views[g]
		// A forced promotion may have removed all probes that were not acknowledged, and then nothing is left to get.
		hasProbes := v.forced.IsZero() || v.lastPut.Sub(v.forced) > probesLeft
		return !v.retired && hasProbes && slices.ContainsFunc(g.Nodes, s.untouched)
	}
	leadsToNode := func(proxy *world.Machine) bool {
		return s.untouched(proxy) && slices.ContainsFunc(s.world.GroupsListedBy(proxy), hasNode)
	}
	return slices.ContainsFunc(s.world.Proxies, leadsToNode) && !slices.ContainsFunc(s.world.Machines, s.crawls)
}
