package classic

import (
	"log/slog"
	"maps"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/groups/limits"
)

// StartupWait is how long a new coordinator waits for the proxies to report their consumers and locks. A client that
// has lost its connection shows itself with its next commit, within 5 s.
const StartupWait = 6_000

// Registry has the consumers of all groups. Its methods may be called concurrently.
type Registry struct {
	ResetFollowers ResetFollowers

	hasSharingMembers func(group string) bool
	log               *slog.Logger
	classicGroups     sync.Map // the names of the groups for which IsClassicGroup is true
	broadcastGroups   sync.Map // the names of the groups whose consumers all broadcast

	mu              sync.Mutex // guards the following fields, with all groups and streams
	groups          map[string]*group
	proxyStreams    map[*proxyStream]bool
	memberQuotaUsed int // the clientQuotaWeight of all reported consumers
	lockQuotaUsed   int // the clientQuotaWeight of all locks
	// locksUnknownUntil ends the time in which a client may hold a lock that this coordinator does not know.
	locksUnknownUntil  int64
	isFirstCoordinator bool // no coordinator has served consumers before this one
	// ignoresRosters says that the members of earlier coordinators are not expected back.
	ignoresRosters bool
}

// group is a consumer group that has consumers or locks.
type group struct {
	name                 string
	proxyReports         map[*proxyStream]*configsyncv1.PullerReport
	lostProxyMembers     map[string]lostProxyMember // by client id
	departed             map[string]memberDeparture // by client id
	locks                map[lockKey]*queueLock
	reservedQueues       map[lockKey]string       // the queues that wait for a lingering owner, with its client id
	memberView           *configsyncv1.PullerView // replaced, never changed
	resetEpoch           uint32                   // the number of the last reset since the group has consumers
	hasRefusedInRecovery bool                     // a consumer was refused a queue during the lock recovery
	isMixedWithSharing   bool                     // the group has both consumers and sharing members

	cachedRoster       *configsyncv1.PullerRoster // replaced, never changed; nil: it has to be made anew
	hasInheritedRoster bool                       // a complete roster of the coordinator before has been inherited
	knowsAllMembers    bool                       // the result of knowsAllMembers at the last update
	lockOwnersChanged  bool                       // a lock has changed its owner since the roster was published
}

// New returns an empty Registry. The function hasSharingMembers reports whether a group has sharing members. The
// Registry calls it while it holds its own lock, so that lock comes before the locks of the coordinator's groups.
func New(hasMembers func(string) bool, log *slog.Logger) *Registry {
	return &Registry{
		hasSharingMembers: hasMembers, log: log, groups: map[string]*group{}, proxyStreams: map[*proxyStream]bool{},
	}
}

// IsClassicGroup reports whether a group belongs to its classic consumers, and not to sharing members.
// It takes no lock.
func (ps *Registry) IsClassicGroup(group string) bool {
	_, served := ps.classicGroups.Load(group)
	return served
}

// HasOnlyBroadcasters reports whether a group has only broadcasting consumers, which commit nothing. It takes no lock.
func (ps *Registry) HasOnlyBroadcasters(group string) bool {
	_, all := ps.broadcastGroups.Load(group)
	return all
}

// AnnounceReset makes the proxies check the positions of a group's consumers after a reset.
func (ps *Registry) AnnounceReset(name string, resetEpoch uint32, now int64) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if g := ps.groups[name]; g != nil && g.resetEpoch < resetEpoch {
		g.resetEpoch = resetEpoch
		ps.publishViewAndRoster(g, now)
	}
}

func (ps *Registry) ensureGroup(name string) (*group, error) {
	if ps.groups[name] == nil {
		if len(ps.groups) >= maxCount {
			return nil, limits.ErrFull.With("groups", maxCount)
		}
		ps.groups[name] = &group{
			name: name, proxyReports: map[*proxyStream]*configsyncv1.PullerReport{},
			lostProxyMembers: map[string]lostProxyMember{},
			departed:         map[string]memberDeparture{}, locks: map[lockKey]*queueLock{},
			reservedQueues: map[lockKey]string{},
		}
	}
	return ps.groups[name], nil
}

// applyReport replaces the consumers that a proxy has reported for a group.
func (ps *Registry) applyReport(r *proxyStream, report *configsyncv1.PullerReport, now int64) error {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	g, err := ps.ensureGroup(report.GetGroup())
	if err != nil || !ps.proxyStreams[r] {
		return err
	}
	before := g.proxyReports[r]
	if report.GetClosed() {
		ps.memberQuotaUsed -= quotaWeightOfReport(before)
		delete(g.proxyReports, r)
		ps.publishViewAndRoster(g, now)
		return nil
	}
	count := ps.memberQuotaUsed - quotaWeightOfReport(before) + quotaWeightOfReport(report)
	if count > maxCount {
		return limits.ErrFull.With("members", maxCount)
	}
	ps.memberQuotaUsed, g.proxyReports[r] = count, report
	if now < StartupWait {
		ps.inheritLocksAndGroupKind(g, report, now)
	}
	ps.publishViewAndRoster(g, now)
	if before == nil || report.GetNeedsView() {
		r.enqueueView(g.memberView)
	}
	return nil
}

// inheritLocksAndGroupKind takes over the decisions and locks of the previous coordinator from a proxy's report.
func (ps *Registry) inheritLocksAndGroupKind(g *group, report *configsyncv1.PullerReport, now int64) {
	if report.GetServed() {
		ps.classicGroups.Store(g.name, true)
	}
	for _, l := range report.GetLocks() {
		ps.inheritLock(g, l, now)
	}
}

// consumersByID returns the consumers of a group by client id.
func (g *group) consumersByID() map[string]*configsyncv1.Puller {
	all := map[string]*configsyncv1.Puller{}
	for _, report := range g.proxyReports {
		for _, p := range report.GetPullers() {
			id := p.GetClientId()
			if !hasReconnected(p, all[id]) {
				all[id] = p
			}
			if !hasReconnected(p, g.lostProxyMembers[id].Puller) { // An abandoned connection does not count as a return.
				delete(g.lostProxyMembers, id)
			}
		}
	}
	for id, l := range g.lostProxyMembers {
		all[id] = l.Puller
	}
	return all
}

// anyCommitsOffsets reports whether one of the consumers commits offsets, that is, does not broadcast.
func anyCommitsOffsets(consumers map[string]*configsyncv1.Puller) bool {
	for _, p := range consumers {
		if !p.GetBroadcasting() {
			return true
		}
	}
	return false
}

// publishViewAndRoster sends a group's view and roster after its consumers have changed.
func (ps *Registry) publishViewAndRoster(g *group, now int64) {
	ps.refreshView(g, now)
	ps.publishRoster(g)
}

// refreshView decides which kind of consumers gets the group's messages, and sends the member list if it has changed.
func (ps *Registry) refreshView(g *group, now int64) {
	all, certain := g.consumersByID(), now >= StartupWait
	commits := anyCommitsOffsets(all)
	g.recordDepartures(all, now)
	g.knowsAllMembers = ps.knowsAllMembers(g, now)
	for _, report := range g.proxyReports {
		certain = certain && (!report.GetIncomplete() || report.GetMoved() && g.knowsAllMembers)
	}
	shared := ps.hasSharingMembers(g.name)
	contested := commits && shared
	if len(all) > 0 && !commits && !shared {
		ps.broadcastGroups.Store(g.name, true)
	} else {
		ps.broadcastGroups.Delete(g.name)
	}
	switch {
	case !commits && certain:
		ps.classicGroups.Delete(g.name)
	case commits && !contested && now >= StartupWait: // By then the sharing members have called too.
		ps.classicGroups.Store(g.name, true)
	}
	view := &configsyncv1.PullerView{
		Group: g.name, ClientIds: slices.Sorted(maps.Keys(all)), Certain: certain,
		Excluded: contested && !ps.IsClassicGroup(g.name), ResetEpoch: g.resetEpoch,
	}
	if contested && !g.isMixedWithSharing {
		ps.log.Warn("a group has classic consumers and sharing members; the later kind gets nothing until the other has left",
			slog.String("group", g.name), slog.Bool("classic_are_served", !view.GetExcluded()))
	}
	g.isMixedWithSharing = contested
	if !proto.Equal(view, g.memberView) {
		g.memberView = view
		g.sendViewToProxies()
		ps.publishRoster(g)
	}
}

func (g *group) sendViewToProxies() {
	for r := range g.proxyReports {
		r.enqueueView(g.memberView)
	}
}

// Sweep forgets expired consumers and locks, and notices sharing members that have come or gone.
func (ps *Registry) Sweep(now int64) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for name, g := range ps.groups {
		changed := g.expireAbsentMembers(now)
		ps.expireLocks(g, now)
		if changed || g.lockOwnersChanged || g.knowsAllMembers != ps.knowsAllMembers(g, now) {
			ps.publishViewAndRoster(g, now)
		} else if !g.memberView.GetCertain() || g.isMixedWithSharing != ps.hasSharingMembers(name) {
			ps.refreshView(g, now)
		}
		if len(g.proxyReports)+len(g.lostProxyMembers)+len(g.locks) == 0 && !g.expectsReconnect() {
			delete(ps.groups, name)
			ps.classicGroups.Delete(name)
		}
	}
}
