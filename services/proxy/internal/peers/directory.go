package peers

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"syscall"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

const (
	// overdueAge is the age of a report from which its proxy is asked directly. A report waits for up to
	// route.PollInterval at a config sync node, and is then kept here for as long.
	overdueAge = 2*route.PollInterval + route.PollInterval/4
	// forgetAfter is how long config sync nodes keep a report.
	forgetAfter = 2 * time.Minute
)

// reportCache has the newest report of each other proxy, from whichever source. So the restart of a config sync node,
// which forgets its reports, changes no route.
type reportCache struct {
	mu      sync.Mutex
	entries map[string]datedReport // The key is the proxyID.
}

// datedReport is a report with the time at which it was made. The report is shared, and never changed.
type datedReport struct {
	report *clusterv1.Proxy
	at     time.Time
}

// withAge returns a copy of the report that has its present age.
func (r datedReport) withAge() *clusterv1.Proxy {
	p := proto.CloneOf(r.report)
	p.Age = durationpb.New(time.Since(r.at))
	return p
}

// record is recordDated for a report that has an age. asked is when the report was requested.
func (d *reportCache) record(p *clusterv1.Proxy, asked time.Time) {
	d.recordDated(datedReport{p, asked.Add(-p.GetAge().AsDuration())})
}

// recordDated keeps a report, unless a later one is known.
func (d *reportCache) recordDated(next datedReport) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.entries == nil {
		d.entries = map[string]datedReport{}
	}
	id, p := proxyID(next.report), next.report
	old := d.entries[id]
	isNewer := next.at.After(old.at)
	if proto.Equal(old.report.GetStartedAt(), p.GetStartedAt()) && old.report.GetDraining() != p.GetDraining() {
		isNewer = p.GetDraining() // The times are only estimates, and a process never takes its stop back.
	}
	if isNewer {
		d.entries[id] = next
	}
}

// reports returns the reports with their present ages.
func (d *reportCache) reports() []*clusterv1.Proxy { return withAges(d.datedReports()) }

func withAges(reports []datedReport) (all []*clusterv1.Proxy) {
	for _, r := range reports {
		all = append(all, r.withAge())
	}
	return all
}

func (d *reportCache) datedReports() (all []datedReport) {
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.entries, func(_ string, e datedReport) bool { return time.Since(e.at) > forgetAfter })
	for _, id := range slices.Sorted(maps.Keys(d.entries)) {
		all = append(all, d.entries[id])
	}
	return all
}

// anyLiveReportMatches reports whether the report of a proxy that is not silent meets a condition.
func (d *reportCache) anyLiveReportMatches(condition func(*clusterv1.Proxy) bool) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, e := range d.entries {
		if time.Since(e.at) < SilenceLimit && condition(e.report) {
			return true
		}
	}
	return false
}

// askOverdueProxies asks the proxies directly whose reports are late, as the config sync nodes may be away. It also
// asks the node of a master that was just lost: a client that is sent to a dead node stays there for 30 s.
func (a *Announcer) askOverdueProxies(ctx context.Context) {
	var calls sync.WaitGroup
	defer calls.Wait()
	for _, r := range a.peerReports.datedReports() {
		p, age, addr := r.report, time.Since(r.at), a.proxyAddress(r.report)
		isDoubtful := age > overdueAge || a.isBesideLostMaster(p)
		if isDoubtful && age < 2*SilenceLimit && addr != "" && sharesRoutes(p) && !p.GetStopped() {
			calls.Go(func() { a.refreshReportDirectly(ctx, r.withAge(), addr) })
		}
	}
}

// isBesideLostMaster reports whether a report claims a master that the polls no longer find. After a crash, they often
// find its successor without a failure in between.
func (a *Announcer) isBesideLostMaster(p *clusterv1.Proxy) bool {
	for _, r := range p.GetRoutes() {
		if !r.GetBesideMaster() {
			continue
		}
		if b := a.Cluster.Broker(r.GetName()); b != nil {
			belongs, isMaster := roleInGroup(b, p.GetNode())
			return b.Down() || belongs && !isMaster
		}
	}
	return false
}

// refreshReportDirectly renews p. A proxy whose machine refuses the connection counts as stopped until it reports.
func (a *Announcer) refreshReportDirectly(ctx context.Context, p *clusterv1.Proxy, addr string) {
	asked := time.Now()
	if now := a.fetchReportFromProxy(ctx, addr); now != nil && proxyID(now) == proxyID(p) {
		a.peerReports.record(now, asked)
		return
	}
	ctx, cancel := context.WithDeadline(ctx, asked.Add(route.PollInterval)) // The other proxies' next turn waits.
	defer cancel()
	conn, err := a.network.Dial(ctx, "tcp", addr)
	if err == nil {
		_ = conn.Close() // Nothing was written to it.
	} else if errors.Is(err, syscall.ECONNREFUSED) {
		p.Stopped, p.Age = true, nil
		a.peerReports.record(p, asked)
	}
}
