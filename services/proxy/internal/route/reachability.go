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
	// partitionWindow is the time within which the polls notice the loss of all members that one partition has cut off.
	partitionWindow = 15 * time.Second
	// oldRouteLife is how long RocketMQ's name server goes on naming a master that has fallen silent.
	oldRouteLife = 2 * time.Minute
)

// sinceByAddress has a time by the address of a storage. The witness has the empty address.
type sinceByAddress map[string]time.Time

// reachability knows since when members of a broker group have been silent. The zero value is empty.
type reachability struct {
	mu                sync.Mutex
	silentSince       sinceByAddress
	silentOrDownSince sinceByAddress // It also has the members that refuse connections.
	electedMaster     string         // It is the address of a master with ha.failover, while that answers.
	hasWitness        bool
	// masterIsAsync says that the last master that has answered needs no other member.
	masterIsAsync       bool
	unreachableStorages []string // No process answers at the addresses of these storages.
}

// observe takes the result of a poll of a storage.
func (r *reachability) observe(addr string, st *client.NodeStatus, err error, now time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.silentSince.startOrClear(addr, isNoAnswerError(err), now)
	r.silentOrDownSince.startOrClear(addr, isNoAnswerError(err) || isUnreachableError(err), now)
	if st.GetFailover() != nil && st.GetRole() == storagev1.Role_ROLE_SYNC_MASTER {
		r.electedMaster = addr
	} else if r.electedMaster == addr {
		r.electedMaster = ""
	}
	r.unreachableStorages = slices.DeleteFunc(r.unreachableStorages, func(other string) bool { return other == addr })
	if isUnreachableError(err) {
		r.unreachableStorages = append(r.unreachableStorages, addr)
	}
	if role := st.GetRole(); role == storagev1.Role_ROLE_ASYNC_MASTER || role == storagev1.Role_ROLE_SYNC_MASTER {
		r.masterIsAsync = role == storagev1.Role_ROLE_ASYNC_MASTER
	}
	if witness := st.GetFailover().GetWitness(); witness != nil {
		r.hasWitness = true
		r.silentSince.startOrClear("", witness.GetReason() == reasonNoWitness, now)
		r.silentOrDownSince.startOrClear("", witness.GetReason() == reasonNoWitness, now)
	}
}

func (s *sinceByAddress) startOrClear(addr string, holds bool, now time.Time) {
	if *s == nil {
		*s = sinceByAddress{}
	}
	if !holds {
		delete(*s, addr)
	} else if (*s)[addr].IsZero() {
		(*s)[addr] = now
	}
}

// isNoAnswerError reports whether a call got no answer, as in a partition. It is false if the process is known to be
// down. It has to read the error's text, as isUnreachableError does: gRPC reports why a dial has failed only as text.
func isNoAnswerError(err error) bool {
	if errdefs.ReasonOf(err) == client.ErrUnreachable.Reason {
		return !strings.Contains(err.Error(), "connection refused") && !strings.Contains(err.Error(), "no such host")
	}
	return err != nil && errdefs.ClassOf(err) == errdefs.DeadlineExceeded
}

// isUnreachableError reports whether no connection was made or no answer came. A rejected call does not count.
func isUnreachableError(err error) bool {
	return err != nil && (errdefs.ClassOf(err) == errdefs.DeadlineExceeded ||
		slices.ContainsFunc([]string{"dial tcp", "no such host", "produced zero addresses", "deadline exceeded"},
			func(text string) bool { return strings.Contains(err.Error(), text) }))
}

func (r *reachability) countUnreachable() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.unreachableStorages)
}

// majorityIsSilent reports whether so many members have fallen silent together that they could have a master by
// themselves. Members that were lost one after the other are no sign of a partition.
func (r *reachability) majorityIsSilent(storages int) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	since := r.silentSince
	if r.electedMaster != "" { // Behind a firewall that rejects, the others take this master for dead, and replace it.
		since = r.silentOrDownSince
	}
	times := slices.SortedFunc(maps.Values(since), time.Time.Compare)
	members := storages + int(instrument.OneIf(r.hasWitness))
	most := members/2 + 1
	if r.masterIsAsync {
		most = 1
	}
	return len(times) >= most && times[len(times)-1].Sub(times[len(times)-most]) <= partitionWindow
}

// MajorityIsSilent reports whether the members that have fallen silent could have a master without this proxy.
func (b *Broker) MajorityIsSilent() bool {
	return b.health.reachability.majorityIsSilent(len(b.Addresses.Storages))
}

// IsNewlyIsolated reports whether the routes that clients have may well be better than any that this proxy can give.
func (c *Cluster) IsNewlyIsolated() bool {
	return !slices.ContainsFunc(c.brokers, (*Broker).Up) && slices.ContainsFunc(c.brokers, func(b *Broker) bool {
		return b.Down() && b.MajorityIsSilent() && time.Since(*b.health.lastUpAt.Load()) < oldRouteLife
	})
}

// IsServedByMinority reports whether a slave is the acting master of a broker group because half of its storages or
// more are absent. A node that its peers reject, as after a wrong change of its settings, does not count.
func (c *Cluster) IsServedByMinority(broker string) bool {
	return slices.ContainsFunc(c.brokers, func(b *Broker) bool {
		_, hasMaster := b.StorageReportsMaster()
		return (b.Name == broker || b.Addresses.HasDefaultName) && b.health.hasActingMaster.Load() &&
			b.DownForAllProxies() &&
			!hasMaster && 2*b.health.reachability.countUnreachable() >= len(b.Addresses.Storages)
	})
}
