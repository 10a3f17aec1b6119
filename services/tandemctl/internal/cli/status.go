package cli

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/services/tandemctl/internal/diagnosis"
	"github.com/tandemlog/tandem/services/tandemctl/internal/human"
)

func (a *app) statusCommand() *cobra.Command {
	return statusCommand(&cobra.Command{
		Short: "Show role, log and links of each node of --addr, and what keeps a link from replicating",
		Long: "Show role, log and links of each node of --addr. Lines with ! say what is wrong, those with -> what to do.\n\n" +
			"Exit code 0: all nodes answer, masters accept writes, and nothing keeps a node or a link from replicating. 1: a node does not\n" +
			"answer, or has a reason that keeps it from that, such as NOT_ENOUGH_NODES or WRONG_CLUSTER. 2: wrong command line.\n" +
			"It is also 1 when a storage's config sync node is down or fails, or when the storage does not use\n" +
			"its topic table. Storages without config sync nodes are valid.\n" +
			"Damage, a full disk and what was truncated and kept are shown and do not count. With -w it is 0 after Ctrl-C.\n\n" +
			"FAILOVER is off, ready, waiting 1.2s/3s (the master's silence, and ha.failoverTimeout), candidate for\n" +
			"epoch 7, or what keeps the node from taking over. The last lines say whether the group would survive\n" +
			"the loss of its master now. With ha.failover the exit code is also 1 when it would not.",
		Example: "  tandemctl status --addr 10.0.0.1:10911,10.0.0.2:10911\n" +
			"  tandemctl status -w",
	}, func(ctx context.Context, every time.Duration) error {
		return a.with(ctx, func(c *client.Client) error {
			if every > 0 {
				return a.watch(ctx, c, every)
			}
			views, err := a.storages(c).once(ctx)
			wrong := slices.ContainsFunc(views, func(v diagnosis.Storage) bool { return hindered(v.Status) })
			if err == nil && (wrong || unprotected(views) || slices.ContainsFunc(views, diagnosis.LacksConfigSync)) {
				return errReported
			}
			return err
		})
	})
}

// storages are the nodes of --addr.
func (a *app) storages(c *client.Client) nodes[*client.NodeStatus] {
	return nodes[*client.NodeStatus]{app: a, ask: asking(c), draw: page.storage, summary: page.failover}
}

// reasonSlave is why a slave that follows takes no puts, which is no news.
const reasonSlave = "SLAVE"

// reasonRole says that the saved role is not the configured one: so it is after each change of the master, and nothing is wrong.
const reasonRole = "ROLE_NOT_AS_CONFIGURED"

// hindered reports whether something keeps a node from serving, or a link of it from replicating.
func hindered(s *client.NodeStatus) bool {
	r := s.GetReason()
	return s.GetRole() != storagev1.Role_ROLE_SLAVE && !s.GetOpen() || r != "" && r != reasonSlave && r != reasonRole || s.GetUpstream().GetReason() != "" ||
		slices.ContainsFunc(s.GetSlaves(), func(l *storagev1.SlaveStatus) bool { return l.GetReason() != "" })
}

// watch shows the nodes again and again, as each of them tells what is new.
func (a *app) watch(ctx context.Context, c *client.Client, interval time.Duration) error {
	w := &watcher{views: make([]diagnosis.Storage, len(c.Addresses())), left: len(c.Addresses()), complete: make(chan struct{})}
	var wg sync.WaitGroup
	defer wg.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	for i, addr := range c.Addresses() {
		w.views[i] = diagnosis.Storage{Addr: addr}
		wg.Go(func() { w.follow(ctx, c, i, interval) })
	}
	select { // the first picture waits for all nodes, but not for one that is away
	case <-w.complete:
	case <-time.After(firstPicture):
	case <-ctx.Done():
	}
	return a.storages(c).redraw(ctx, interval, w.picture)
}

// watcher keeps the last status of each node.
type watcher struct {
	mu       sync.Mutex
	views    []diagnosis.Storage
	left     int           // nodes of which nothing is known yet
	complete chan struct{} // closed when there are none
}

func (w *watcher) set(i int, st *client.NodeStatus, err error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	v := &w.views[i]
	if v.Status == nil && v.Err == nil {
		if w.left--; w.left == 0 {
			close(w.complete)
		}
	}
	v.Status, v.Err = st, err
}

func (w *watcher) picture() []diagnosis.Storage {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.views)
}

// follow watches one node and comes back to it while it is away.
func (w *watcher) follow(ctx context.Context, c *client.Client, i int, interval time.Duration) {
	for ctx.Err() == nil {
		admin, err := c.Admin(c.Addresses()[i])
		if err == nil {
			err = admin.WatchStatus(ctx, interval, func(st *client.NodeStatus) error {
				w.set(i, st, nil)
				return nil
			})
		}
		if ctx.Err() != nil {
			return
		}
		w.set(i, nil, err)
		select {
		case <-ctx.Done():
		case <-time.After(interval):
		}
	}
}

func (p page) storage(v diagnosis.Storage) {
	if !answered(p, v) {
		return
	}
	s := v.Status
	state := ", writable"
	switch {
	case s.GetRole() == storagev1.Role_ROLE_SLAVE:
		state = ""
	case !s.GetOpen():
		state = ", puts refused"
	}
	sayf(p.w, "%s  %s/%d  %s%s  (cluster %s, %s)\n", v.Addr, s.GetBrokerName(), s.GetNodeId(),
		client.RoleName(s.GetRole()), state, s.GetCluster(), p.build(s.GetVersion(), s.GetStartedAt()))
	u := s.GetUpstream()
	linked := u.GetAddress() != ""
	switch r := s.GetReason(); {
	case (r == reasonSlave || r == reasonRole) && !linked && u.GetReason() != "": // it has found no master yet
		p.reason(u.GetReason(), u.GetRemedy())
	case r == "", r == reasonSlave, r == reasonRole, linked && r == u.GetReason(): // that a slave takes no puts is no news
	default:
		p.reason(r, s.GetRemedy())
	}
	p.log(s)
	if linked {
		p.upstream(u, s.GetStartedAnew() != nil)
	}
	if s.GetRole() != storagev1.Role_ROLE_SLAVE || len(s.GetSlaves()) > 0 {
		p.slaves(s)
	}
	p.required(s)
	p.retention(s)
	p.delivery(s.GetDelivery())
	p.obstacle(s.GetFailover())
	p.configSync(s)
	if peers := s.GetUnreachedPeers(); len(peers) > 0 {
		p.reason("no answer from "+strings.Join(peers, ", ")+" since this master started",
			"start them, or let this node reach them: one of them may have become master meanwhile")
	}
	p.losses(v.Addr, s)
}

// damage tells what the node serves around.
func (p page) damage(addr string, d *storagev1.KnownDamage) {
	if d == nil {
		return
	}
	var what, where []string
	for _, n := range []struct {
		n   int64
		one string
	}{{d.GetRecords(), "damaged record"}, {d.GetUnits(), "wrong queue unit"}} {
		if n.n > 0 {
			what = append(what, human.Plural(int(n.n), n.one))
		}
	}
	for i, place := range d.GetPlaces() {
		text := fmt.Sprintf("%d to %d", place.GetFromOffset(), place.GetToOffset())
		if u := place.GetUnit(); u != "" {
			text = u
		}
		if more := d.GetRecords() + d.GetUnits() - int64(len(d.GetPlaces())); more > 0 && i == len(d.GetPlaces())/2 {
			where = append(where, fmt.Sprintf("%d more", more))
		}
		where = append(where, text+" ("+place.GetFoundBy()+")")
	}
	p.reason(strings.Join(what, ", ")+": "+strings.Join(where, ", "), fmt.Sprintf("`%[1]s repair %[2]s --from PEER` takes the bytes of another node; "+
		"`%[1]s scrub %[2]s` looks for more", p.ctl, addr))
}

// indexes names the indexes that fail, or lag more than they do under load.
func (p page) indexes(all []*storagev1.IndexStatus) {
	const usualLag = 64 << 20
	for _, x := range all {
		lacks := fmt.Sprintf("the index of %s lacks %s of the log", x.GetName(), human.Size(x.GetLagBytes()))
		switch {
		case x.GetError() != "":
			p.reason(lacks+" and cannot be written: "+x.GetError(), "remove the cause; the node keeps trying")
		case x.GetLagBytes() > usualLag:
			p.reason(lacks, "wait: it is being built")
		}
	}
}

// losses tells what the log lacks, or may lack.
func (p page) losses(addr string, s *client.NodeStatus) {
	p.damage(addr, s.GetDamage())
	p.indexes(s.GetIndexes())
	if n := s.GetWaitingMessages(); n > 0 {
		p.reason("a broker left "+human.Plural(int(n), "message")+" waiting, which this storage does not deliver",
			"update the storage, or give the folder back to RocketMQ")
	}
	if s.GetDiskFree() < s.GetFileSize() {
		p.reason(fmt.Sprintf("the disk has no room for another log file (%s): puts answer DISK_FULL once the last one is full", human.Size(s.GetFileSize())),
			"free some space on it, or enlarge it; an empty log can take a lower mappedFileSizeCommitLog")
	}
	if !s.GetWhole() && s.GetWatermarks().GetWrittenOffset() > 0 {
		p.reason("the log may lack what it once had: the machine went down, files were damaged, or it is new",
			"a slave gets them from its master; until then do not make this node the master by force")
	}
	for i, r := range s.GetRollbacks() {
		remedy := ""
		if i == len(s.GetRollbacks())-1 {
			remedy = fmt.Sprintf("`%[1]s rollback list --addr %[2]s` lists what is kept; `%[1]s rollback --help` says more", p.ctl, addr)
		}
		p.reason(fmt.Sprintf("truncated from this log and kept: %d to %d, by epoch %d, %s under rollback/", r.GetFromOffset(), r.GetToOffset(), r.GetEpoch(), human.Size(r.GetSize())), remedy)
	}
}

// log is how far each watermark is.
func (p page) log(s *client.NodeStatus) {
	m := s.GetWatermarks()
	acked := "-"
	if s.GetRole() != storagev1.Role_ROLE_SLAVE {
		acked = itoa(m.GetAckedOffset())
	}
	header := []string{
		"FIRST", "WRITTEN", "FLUSHED", "READABLE", "DISPATCHED", "ACKED", "EPOCH", "DISK FREE", "FAILOVER",
	}
	p.rows(header, []string{
		itoa(m.GetFirstOffset()), itoa(m.GetWrittenOffset()), itoa(m.GetFlushedOffset()), itoa(m.GetReadableOffset()),
		itoa(m.GetDispatchedOffset()), acked, epochText(s), human.Size(s.GetDiskFree()), failoverText(s),
	})
}

// epochText is the last epoch and where it begins, or what a log without epochs is.
func epochText(s *client.NodeStatus) string {
	if e := s.GetEpochs(); len(e) > 0 {
		last := e[len(e)-1]
		return itoa(last.GetEpoch()) + "@" + itoa(last.GetStartOffset())
	}
	return "0"
}

func (p page) upstream(u *storagev1.UpstreamStatus, startedAnew bool) {
	behind := human.Size(u.GetLagBytes()) + " behind"
	if u.GetState() == storagev1.LinkState_LINK_STATE_REFUSED || u.GetEndOffset() == 0 && u.GetConnects() == 0 {
		behind = "how far behind is unknown" // the upstream has not reported its end, or has another history
	}
	last := ""
	if u.GetLastReceive() != nil {
		last = ", last bytes " + human.Ago(p.now, u.GetLastReceive().AsTime())
	}
	sayf(p.w, "  follows %s: %s, %s%s, %s so far\n", u.GetAddress(), human.LinkState(u.GetState()), behind, last, human.Plural(int(u.GetConnects()), "connection"))
	if n := u.GetDroppedBytes(); n > 0 && !startedAnew { // the note on a new start has the number
		sayf(p.w, "  ! %s removed from this log and not kept, as the upstream's log begins later or loss was allowed\n", human.Size(n))
	}
	if u.GetReason() != "" {
		p.reason(u.GetReason(), u.GetRemedy())
	}
}

func (p page) slaves(s *client.NodeStatus) {
	if len(s.GetSlaves()) == 0 {
		say(p.w, "  no slaves")
		return
	}
	rows := make([][]string, 0, len(s.GetSlaves()))
	for _, l := range s.GetSlaves() {
		id := itoa(l.GetNodeId())
		if l.GetLegacy() {
			id = "RocketMQ"
		}
		inSync := "no"
		if l.GetInSync() {
			inSync = "yes"
		}
		acked, lag := itoa(l.GetAckedOffset()), human.Size(l.GetLagBytes())
		if l.GetAckedOffset() < 0 { // it has not reported yet
			acked, lag = "-", "unknown"
		}
		rows = append(rows, []string{
			id, l.GetAddress(), human.LinkState(l.GetState()), inSync, acked, lag,
			human.Duration(l.GetLag().AsDuration()), human.Ago(p.now, l.GetLastReport().AsTime()),
		})
	}
	p.rows([]string{"SLAVE", "ADDRESS", "STATE", "IN SYNC", "ACKED", "LAG", "LAG TIME", "LAST REPORT"}, rows...)
	if s.GetRole() != storagev1.Role_ROLE_SLAVE { // who feeds slaves counts none of them for puts
		sayf(p.w, "  in sync %d, required %d\n", s.GetInSyncSlaves(), s.GetRequiredAcks())
	}
	for _, l := range s.GetSlaves() {
		if l.GetReason() != "" {
			p.reason(fmt.Sprintf("slave %d: %s", l.GetNodeId(), l.GetReason()), l.GetRemedy())
		}
	}
}

// required tells whether the nodes of a sync master's group have different values of ha.required, or had until a moment ago.
func (p page) required(s *client.NodeStatus) {
	if s.GetRole() != storagev1.Role_ROLE_SYNC_MASTER || !s.GetOpen() {
		return
	}
	own, force := s.GetRequiredAcks(), s.GetRequiredInForce()
	if other := s.GetOtherRequired(); len(other) > 0 {
		nodes := make([]string, 0, len(other))
		for _, id := range slices.Sorted(maps.Keys(other)) {
			nodes = append(nodes, fmt.Sprintf("%d on node %d", other[id], id))
		}
		p.reason(fmt.Sprintf("ha.required is %d here and %s", own, strings.Join(nodes, ", ")), "give all nodes the same, and restart them one by one")
	} else if force.GetLeast() > 0 && (force.GetLeast() != own || force.GetMost() != own) {
		p.reason(fmt.Sprintf("ha.required is %d now, and not all nodes go by it yet", own),
			"wait until all nodes of ha.peers are in sync; until then another master may need more nodes than later")
	}
}
