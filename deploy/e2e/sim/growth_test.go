package sim

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/deploy/e2e/sim/replay"
	"github.com/tandemlog/tandem/deploy/e2e/sim/simnet"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/network"
)

var groupCounts = flag.String("groups", "", "the numbers of broker groups that the tests of growth compare, as 1,5,20")

// A cluster is measured for idleSeconds, after the quick polls of its start.
const warmUp, idleSeconds = 3 * time.Second, 5

// sizes returns the numbers of the flag -groups, or else the given numbers.
func sizes(t *testing.T, usual ...int) (all []int) {
	if *groupCounts == "" {
		if !replay.Available() { // CI would play it twice.
			t.Skip("it needs -groups, or the test program of make simulate")
		}
		return usual
	}
	for text := range strings.SplitSeq(*groupCounts, ",") {
		n, err := strconv.Atoi(text)
		if err != nil {
			t.Fatal("-groups: ", err)
		}
		all = append(all, n)
	}
	return all
}

// inZones plays a scene with broker groups of three nodes, without an archive and without traces.
func inZones(t *testing.T, groups int, form world.Form, scene func(*stage, *meter), settings ...func(*world.Options)) {
	m := newMeter()
	onStage(t, world.InZones(groups).Name, form, func(s *stage) { scene(s, m) }, func(o *world.Options) {
		o.Tap, o.Archive, o.Spans, o.AsyncFlush, o.DiskSync = m.see, false, nil, true, 0
		for _, set := range settings {
			set(o)
		}
	})
}

// discover finds the cluster from a proxy's address, as tandemctl does.
func (s *stage) discover(from *simnet.Host) *admin.Cluster {
	entry := []string{s.world.Proxies[0].Address(world.ProxyPort)}
	o := admin.Options{Network: network.New(from.NewSockets()), Credentials: s.access.Credentials}
	c, err := admin.Open(s.t.Context(), entry, o)
	s.check(err)
	return c
}

// figure is one row of a table, for one number of broker groups.
type figure struct {
	name  string
	value float64
}

// idleFigures returns the highest values among some machines.
func idleFigures(kind string, machines []*world.Machine, idle traffic) []figure {
	var sent, calls, connections int
	for _, m := range machines {
		out, in := idle.sent[m.IP()], idle.received[m.IP()]
		sent, calls = max(sent, out.bytes), max(calls, out.calls+in.calls)
		connections = max(connections, m.Host.Connections())
	}
	return []figure{
		{kind + ": kB/s sent", float64(sent) / 1000 / idleSeconds},
		{kind + ": calls/s made or served", float64(calls) / idleSeconds},
		{kind + ": connections", float64(connections)},
	}
}

// measureIdle returns what each machine of an idle cluster costs, and then what a status costs.
func (s *stage) measureIdle(m *meter) []figure {
	s.check(s.cluster.Close()) // Its connections would count.
	time.Sleep(warmUp)
	idle := m.during(func() { time.Sleep(idleSeconds * time.Second) })
	s.t.Logf("all traffic of the layout %s in %d s:\n%v", s.Layout.Name, idleSeconds, idle)
	figures := idleFigures("node", s.world.Machines[:s.Layout.Groups*s.Layout.Nodes], idle)
	if s.Form == world.Services {
		figures = append(figures, idleFigures("proxy", s.world.Proxies, idle)...)
	}
	return append(figures, s.measureStatus(m))
}

// measureStatus counts the calls of a new process. Its bytes may grow with the nodes, and with the reports that it shows.
func (s *stage) measureStatus(m *meter) figure {
	const bytesOfNode, bytesPerShownByte = 6000, 3
	operator, bound := s.world.Net.NewHost(), bytesOfNode*s.Layout.Groups*s.Layout.Nodes
	used := m.during(func() {
		s.cluster = s.discover(operator)
		status := s.cluster.Status(s.t.Context())
		if !status.Healthy() || len(status.Brokers) != s.Layout.Groups || len(status.Proxies) != len(s.world.Proxies) {
			s.t.Errorf("the status has %d broker groups and %d proxies, and says: %s",
				len(status.Brokers), len(status.Proxies), problemsOf(status))
		}
		for _, p := range status.Proxies {
			bound += bytesPerShownByte * proto.Size(p.Report)
		}
		_, err := s.cluster.ConsumerNotices(s.t.Context())
		s.check(err)
	})
	report, received := s.t.Logf, used.received[operator.Addr].bytes
	if received > bound {
		report = s.t.Errorf
	}
	report("a status of the layout %s receives %d bytes, and the bound is %d", s.Layout.Name, received, bound)
	return figure{"status: calls", float64(used.sent[operator.Addr].calls)}
}

// tableOf has a column for each number of broker groups.
func tableOf(groups []int, columns [][]figure) string {
	var out strings.Builder
	fmt.Fprintf(&out, "\n%-40s", "broker groups")
	for _, n := range groups {
		fmt.Fprintf(&out, "%9d", n)
	}
	for row, f := range columns[0] {
		fmt.Fprintf(&out, "\n%-40s", f.name)
		for _, column := range columns {
			fmt.Fprintf(&out, "%9.0f", column[row].value)
		}
	}
	return out.String()
}

// checkGrowth compares each column with the one before it. bound gets the numbers of broker groups of both.
func checkGrowth(t *testing.T, groups []int, columns [][]figure, bound func(before float64, from, to int) float64) {
	t.Helper()
	for i := 1; i < len(groups); i++ {
		for row, f := range columns[i] {
			if most := bound(columns[i-1][row].value, groups[i-1], groups[i]); f.value > most {
				t.Errorf("%s: %.1f with %d broker groups, and the bound is %.1f", f.name, f.value, groups[i], most)
			}
		}
	}
}

// inProportion lets a value grow with the number of other nodes, as a broker's calls to itself are not counted. It adds
// a tenth for the calls that fall on the edge of a measurement.
func inProportion(before float64, from, to int) float64 {
	return 1.1 * before * float64(3*to-1) / float64(3*from-1)
}

func TestGrowthOfIdleCosts(t *testing.T) {
	for _, form := range world.Forms() {
		t.Run(string(form), func(t *testing.T) {
			groups := sizes(t, 1, 3)
			columns := make([][]figure, len(groups))
			for i, n := range groups {
				inZones(t, n, form, func(s *stage, m *meter) { columns[i] = s.measureIdle(m) })
			}
			t.Log(tableOf(groups, columns))
			checkGrowth(t, groups, columns, inProportion)
			const manyGroups, mostKB = 20, 250
			last := len(groups) - 1
			if sent := columns[last][0]; inProportion(sent.value, groups[last], manyGroups) > mostKB && groups[last] > 2 {
				t.Errorf("%s: %.0f may become more than %d with %d broker groups", sent.name, sent.value, mostKB, manyGroups)
			}
		})
	}
}
