package route

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/instrument"
)

const (
	// reasonNoWitness is what a storage reports of a witness that does not respond.
	reasonNoWitness = "NO_WITNESS"
	// together is within what the polls notice the loss of all members that one partition has cut off.
	together = 15 * time.Second
	// oldRouteLife is how long RocketMQ's name server goes on naming a master that has fallen silent.
	oldRouteLife = 2 * time.Minute
)

// sinceWhen has a time by the address of a storage. The witness has the empty address.
type sinceWhen map[string]time.Time

// contacts knows since when members of a broker group have been silent. The zero value is empty.
type contacts struct {
	mu          sync.Mutex
	silentSince sinceWhen
	lostSince   sinceWhen // also has the members that refuse connections
	elected     string    // the address of a master with ha.failover, while it answers
	hasWitness  bool
	// asynchronous says that the last master that has answered needs no other member.
	asynchronous bool
	absent       []string // the storages at whose addresses no process answers
}

// note takes the result of a poll of a storage.
func (cs *contacts) note(addr string, st *client.NodeStatus, err error, now time.Time) {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	cs.silentSince.set(addr, isSilence(err), now)
	cs.lostSince.set(addr, isSilence(err) || isAbsence(err), now)
	if st.GetFailover() != nil && st.GetRole() == storagev1.Role_ROLE_SYNC_MASTER {
		cs.elected = addr
	} else if cs.elected == addr {
		cs.elected = ""
	}
	cs.absent = slices.DeleteFunc(cs.absent, func(other string) bool { return other == addr })
	if isAbsence(err) {
		cs.absent = append(cs.absent, addr)
	}
	if role := st.GetRole(); role == storagev1.Role_ROLE_ASYNC_MASTER || role == storagev1.Role_ROLE_SYNC_MASTER {
		cs.asynchronous = role == storagev1.Role_ROLE_ASYNC_MASTER
	}
	if witness := st.GetFailover().GetWitness(); witness != nil {
		cs.hasWitness = true
		cs.silentSince.set("", witness.GetReason() == reasonNoWitness, now)
		cs.lostSince.set("", witness.GetReason() == reasonNoWitness, now)
	}
}

func (s *sinceWhen) set(addr string, holds bool, now time.Time) {
	if *s == nil {
		*s = sinceWhen{}
	}
	if !holds {
		delete(*s, addr)
	} else if (*s)[addr].IsZero() {
		(*s)[addr] = now
	}
}

// isSilence is false for an error that shows a process to be down.
func isSilence(err error) bool {
	if errdefs.ReasonOf(err) == client.ErrUnreachable.Reason {
		return !strings.Contains(err.Error(), "connection refused") && !strings.Contains(err.Error(), "no such host")
	}
	return err != nil && errdefs.ClassOf(err) == errdefs.DeadlineExceeded
}

// isAbsence reports whether no connection was made or no answer came. It is false if a process has rejected the call.
func isAbsence(err error) bool {
	return err != nil && (errdefs.ClassOf(err) == errdefs.DeadlineExceeded ||
		slices.ContainsFunc([]string{"dial tcp", "no such host", "produced zero addresses", "deadline exceeded"},
			func(text string) bool { return strings.Contains(err.Error(), text) }))
}

func (cs *contacts) countAbsent() int {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	return len(cs.absent)
}

// majorityIsSilent reports whether so many members have fallen silent together that they could have a master by
// themselves. Members that were lost one after the other are no sign of a partition.
func (cs *contacts) majorityIsSilent(storages int) bool {
	cs.mu.Lock()
	defer cs.mu.Unlock()
	since := cs.silentSince
	if cs.elected != "" { // Behind a firewall that rejects, the others take this master for dead, and replace it.
		since = cs.lostSince
	}
	times := slices.SortedFunc(maps.Values(since), time.Time.Compare)
	members := storages + int(instrument.OneIf(cs.hasWitness))
	most := members/2 + 1
	if cs.asynchronous {
		most = 1
	}
	return len(times) >= most && times[len(times)-1].Sub(times[len(times)-most]) <= together
}

// MajorityIsSilent reports whether the members that have fallen silent could have a master without this proxy.
func (b *Broker) MajorityIsSilent() bool {
	return b.found.contacts.majorityIsSilent(len(b.Addresses.Storages))
}

// RecentlyIsolated reports whether the routes that clients have may well be better than any that this proxy can give.
func (c *Cluster) RecentlyIsolated() bool {
	return !slices.ContainsFunc(c.brokers, (*Broker).Up) && slices.ContainsFunc(c.brokers, func(b *Broker) bool {
		return b.Down() && b.MajorityIsSilent() && time.Since(*b.found.upAt.Load()) < oldRouteLife
	})
}

// ServesAsLast reports whether a node stands in for a broker group because half of its storages or more are absent.
// A node that its peers reject, as after a wrong change of its settings, does not count.
func (c *Cluster) ServesAsLast(broker string) bool {
	return slices.ContainsFunc(c.brokers, func(b *Broker) bool {
		_, hasMaster := b.MasterReported()
		return (b.Name == broker || b.Addresses.Unnamed) && b.found.standsIn.Load() && b.GoneForAll() &&
			!hasMaster && 2*b.found.contacts.countAbsent() >= len(b.Addresses.Storages)
	})
}
