package coordinator

import (
	"cmp"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
)

// gatherTime is how long a new coordinator waits for the proxies to name their pullers and locks, in milliseconds. A
// client that has lost its connection shows itself with its next commit, within 5 s.
const gatherTime = 6_000

// pullers are the consumers that divide queues among themselves. Its lock is taken before a group's lock.
type pullers struct {
	hasMembers func(group string) bool
	log        *slog.Logger
	served     sync.Map // the names of the groups in which pullers came first
	broadcasts sync.Map // the names of the groups whose pullers all broadcast

	mu     sync.Mutex // guards the following, with all that they hold
	groups map[string]*pullGroup
	relays map[*relay]bool
	count  int // the weight of all reports
	locks  int
	// doubtUntil ends the time in which a client may hold a lock that this coordinator does not know.
	doubtUntil int64
	isFirst    bool // no coordinator has served consumers before this one
}

type pullGroup struct {
	name       string
	reports    map[*relay]*configsyncv1.PullerReport
	lingering  map[string]lingerer  // by client id
	gone       map[string]departure // by client id
	locks      map[lockKey]*queueLock
	reserved   map[lockKey]string       // the queues that wait for a lingering owner, with its client id
	view       *configsyncv1.PullerView // replaced, never changed
	resetEpoch uint32                   // of the last reset since the group has pullers
	awaitsLock bool                     // a puller was refused a queue because of the doubt
	contested  bool                     // it has pullers and sharing members

	roster        *configsyncv1.PullerRoster // replaced, never changed; nil: it has to be made anew
	hasRoster     bool                       // a complete roster of the coordinator before has been inherited
	complete      bool                       // knowsAllMembers at the last update
	ownersChanged bool                       // since the roster was published
}

// relay is the stream of one proxy.
type relay struct {
	proxy      uint64                              // 0: it has not introduced itself
	dueRosters map[string]bool                     // by group
	due        map[string]*configsyncv1.PullerView // by group: what is still to be sent
	news       chan struct{}                       // capacity 1
	notes      chan *configsyncv1.ClientNote
	// noteBytes is the content of notes.
	noteBytes atomic.Int64
}

// maxNoteBytes bounds the notes that wait for one proxy.
const maxNoteBytes = 128 << 20

func newPullers(hasMembers func(string) bool, log *slog.Logger) *pullers {
	return &pullers{hasMembers: hasMembers, log: log, groups: map[string]*pullGroup{}, relays: map[*relay]bool{}}
}

// serve reports whether a group belongs to its pullers, so that sharing members get nothing. It takes no lock.
func (ps *pullers) serve(group string) bool {
	_, served := ps.served.Load(group)
	return served
}

// broadcast reports whether a group has only pullers that commit nothing. It takes no lock.
func (ps *pullers) broadcast(group string) bool {
	_, all := ps.broadcasts.Load(group)
	return all
}

// moved has the proxies check the positions of a group's pullers.
func (ps *pullers) moved(name string, resetEpoch uint32, now int64) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	if g := ps.groups[name]; g != nil && g.resetEpoch < resetEpoch {
		g.resetEpoch = resetEpoch
		ps.update(g, now)
	}
}

func (ps *pullers) connect() *relay {
	const maxNotes = 256
	r := &relay{
		due: map[string]*configsyncv1.PullerView{}, news: make(chan struct{}, 1),
		notes: make(chan *configsyncv1.ClientNote, maxNotes), dueRosters: map[string]bool{},
	}
	ps.mu.Lock()
	defer ps.mu.Unlock()
	ps.relays[r] = true
	return r
}

func (ps *pullers) disconnect(r *relay, now int64) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	delete(ps.relays, r)
	for _, g := range ps.groups {
		if report := g.reports[r]; report != nil {
			for _, p := range report.GetPullers() {
				g.linger(lingerer{Puller: p, topics: report.GetTopics(), until: now + lingerTime})
			}
			ps.count -= weightOf(report)
			delete(g.reports, r)
			ps.update(g, now)
		}
	}
}

func (ps *pullers) group(name string) (*pullGroup, error) {
	if ps.groups[name] == nil {
		if len(ps.groups) >= maxCount {
			return nil, errFull.With("groups", maxCount)
		}
		ps.groups[name] = &pullGroup{
			name: name, reports: map[*relay]*configsyncv1.PullerReport{}, lingering: map[string]lingerer{},
			gone: map[string]departure{}, locks: map[lockKey]*queueLock{}, reserved: map[lockKey]string{},
		}
	}
	return ps.groups[name], nil
}

// report replaces what a proxy has of a group.
func (ps *pullers) report(r *relay, report *configsyncv1.PullerReport, now int64) error {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	g, err := ps.group(report.GetGroup())
	if err != nil || !ps.relays[r] {
		return err
	}
	before := g.reports[r]
	if report.GetClosed() {
		ps.count -= weightOf(before)
		delete(g.reports, r)
		ps.update(g, now)
		return nil
	}
	count := ps.count - weightOf(before) + weightOf(report)
	if count > maxCount {
		return errFull.With("members", maxCount)
	}
	ps.count, g.reports[r] = count, report
	if now < gatherTime {
		ps.inherit(g, report, now)
	}
	ps.update(g, now)
	if before == nil || report.GetNeedsView() {
		r.send(g.view)
	}
	return nil
}

// inherit takes over what the coordinator before has decided.
func (ps *pullers) inherit(g *pullGroup, report *configsyncv1.PullerReport, now int64) {
	if report.GetServed() {
		ps.served.Store(g.name, true)
	}
	for _, l := range report.GetLocks() {
		ps.inheritLock(g, l, now)
	}
}

// all returns the pullers of a group by client id.
func (g *pullGroup) all() map[string]*configsyncv1.Puller {
	all := map[string]*configsyncv1.Puller{}
	for _, report := range g.reports {
		for _, p := range report.GetPullers() {
			id := p.GetClientId()
			if !hasMoved(p, all[id]) {
				all[id] = p
			}
			if !hasMoved(p, g.lingering[id].Puller) { // a connection that the client had left does not show its return
				delete(g.lingering, id)
			}
		}
	}
	for id, l := range g.lingering {
		all[id] = l.Puller
	}
	return all
}

// update follows a change of a group's pullers.
func (ps *pullers) update(g *pullGroup, now int64) {
	ps.review(g, now)
	ps.publish(g)
}

// review decides who is served, and sends the view if it has changed.
func (ps *pullers) review(g *pullGroup, now int64) {
	all, certain, commits := g.all(), now >= gatherTime, false
	for _, p := range all {
		commits = commits || !p.GetBroadcasting()
	}
	g.noteDepartures(all, now)
	g.complete = ps.knowsAllMembers(g, now)
	for _, report := range g.reports {
		certain = certain && (!report.GetIncomplete() || report.GetMoved() && g.complete)
	}
	shared := ps.hasMembers(g.name)
	contested := commits && shared
	if len(all) > 0 && !commits && !shared {
		ps.broadcasts.Store(g.name, true)
	} else {
		ps.broadcasts.Delete(g.name)
	}
	switch {
	case !commits && certain:
		ps.served.Delete(g.name)
	case commits && !contested && now >= gatherTime: // by then sharing members have called too
		ps.served.Store(g.name, true)
	}
	view := &configsyncv1.PullerView{
		Group: g.name, ClientIds: slices.Sorted(maps.Keys(all)), Certain: certain, Excluded: contested && !ps.serve(g.name),
		ResetEpoch: g.resetEpoch,
	}
	if contested && !g.contested {
		ps.log.Warn("a group has classic consumers and sharing members; the later kind gets nothing until the other has left",
			slog.String("group", g.name), slog.Bool("classic_are_served", !view.GetExcluded()))
	}
	g.contested = contested
	if !proto.Equal(view, g.view) {
		g.view = view
		g.announce()
		ps.publish(g)
	}
}

func (g *pullGroup) announce() {
	for r := range g.reports {
		r.send(g.view)
	}
}

func (r *relay) send(view *configsyncv1.PullerView) {
	r.due[view.GetGroup()] = view
	r.wake()
}

func (r *relay) wake() {
	select {
	case r.news <- struct{}{}:
	default:
	}
}

// take returns the views that are due.
func (ps *pullers) take(r *relay) []*configsyncv1.PullerView {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	defer clear(r.due)
	return slices.Collect(maps.Values(r.due))
}

// pass gives a note to all other proxies that keep up.
func (ps *pullers) pass(from *relay, note *configsyncv1.ClientNote) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	size := int64(len(note.GetContent()))
	for r := range ps.relays {
		if r != from && r.noteBytes.Load()+size <= maxNoteBytes {
			select {
			case r.notes <- note:
				r.noteBytes.Add(size)
			default:
			}
		}
	}
}

// sweep forgets what has expired, and notices sharing members that have come or gone.
func (ps *pullers) sweep(now int64) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	for name, g := range ps.groups {
		changed := g.expireAbsent(now)
		ps.expireLocks(g, now)
		if changed || g.ownersChanged || g.complete != ps.knowsAllMembers(g, now) {
			ps.update(g, now)
		} else if !g.view.GetCertain() || g.contested != ps.hasMembers(name) {
			ps.review(g, now)
		}
		if len(g.reports)+len(g.lingering)+len(g.locks) == 0 && !g.expectsReturn() {
			delete(ps.groups, name)
			ps.served.Delete(name)
		}
	}
}

// describe adds the pullers of a group to its description.
func (ps *pullers) describe(name string, resp *configsyncv1.DescribeGroupResponse) {
	ps.mu.Lock()
	defer ps.mu.Unlock()
	g := ps.groups[name]
	if g == nil {
		return
	}
	size := proto.Size(resp)
	for _, p := range g.processes() {
		resp.MemberCount++
		if len(resp.GetMembers()) >= maxListed || size >= maxListedBytes {
			continue
		}
		m := &configsyncv1.GroupMember{
			ClientId: p.GetClientId(), Address: p.GetAddress(), Silence: durationpb.New(0),
			Protocol: configsyncv1.MemberProtocol_MEMBER_PROTOCOL_CLASSIC,
		}
		for _, sub := range p.GetSubscriptions() {
			m.Subscriptions = append(m.Subscriptions,
				&configsyncv1.Subscription{Topic: sub.GetTopic(), Filter: cmp.Or(sub.GetExpression(), "*")})
		}
		resp.Members, resp.Pullers, size = append(resp.Members, m), append(resp.Pullers, p), size+2*proto.Size(p)
	}
}
