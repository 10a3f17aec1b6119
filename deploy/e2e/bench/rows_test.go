package main

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/rocketmq"
)

func TestRowsUseProbesThatExist(t *testing.T) {
	var needed []string
	for _, r := range rows() {
		needed = append(needed, r.of.probe, r.beside.probe)
		if of := probesOf([]row{r}, false); len(of) != 1 && r.beside == (figure{}) || len(of) != 2 && r.beside != (figure{}) {
			t.Errorf("row %v has the probes %v", r, of)
		}
	}
	for _, p := range probes() {
		if !slices.Contains(needed, p.name) {
			t.Errorf("no row needs probe %q", p.name)
		}
	}
}

// TestRowsStayInTheirPart: what was not measured in the same round is not compared.
func TestRowsStayInTheirPart(t *testing.T) {
	for _, r := range rows() {
		n := 0
		for _, part := range parts(probesOf([]row{r}, false)) {
			n += len(stages(part))
		}
		if n != 1 {
			t.Errorf("the probes of row %v are in %d stages", r, n)
		}
	}
}

func TestChoose(t *testing.T) {
	got, err := choose(rows(), "rmq, 3", true)
	if err != nil || got[0].id != "rmq" || got[len(got)-1].id != "3" {
		t.Errorf("%v, %v", got, err)
	}
	for _, p := range probesOf(got, true) {
		if p.part >= besideRocketMQ {
			t.Errorf("%s is measured for revisions of the product", p.name)
		}
	}
	if _, err := choose(rows(), "3,99", false); err == nil || !strings.Contains(err.Error(), "1, 2, 3") {
		t.Errorf("a row that is not there: %v", err)
	}
	if all, err := choose(rows(), "", true); err != nil || slices.ContainsFunc(all, func(r row) bool { return r.id == "config" }) {
		t.Errorf("%v, %v", all, err)
	}
}

// fakeTestbed has one revision, and neither folders nor processes.
func fakeTestbed(s settings) *testbed {
	r := &testbed{settings: s, began: time.Now()}
	r.revisions = []*revision{{testbed: r, name: "this"}}
	return r
}

// TestAPeerThatFailsIsLeftOut: the rest is measured, and what belongs to it is not tried again.
func TestAPeerThatFailsIsLeftOut(t *testing.T) {
	tried, broken := 0, errors.New("it is not installed\nand never was")
	fail := func(_ context.Context, v *revision, _ string) figures {
		return shared(&v.inPart, "peer", func() figures {
			tried++
			return must.Get(figures(nil), broken)
		})
	}
	work := func(context.Context, *revision, string) figures {
		return figures{perSecond: 1}
	}
	r := fakeTestbed(settings{rounds: 2})
	got, err := r.measure(t.Context(), []probe{
		{"r", fail, besideLedger}, {"s", fail, besideLedger}, {"p", work, withClients},
	})
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"r": "it is not installed", "s": "it is not installed"}
	if tried != 1 || !maps.Equal(got.missing, want) || got.rounds[0][1]["p"][perSecond] != 1 {
		t.Errorf("tried %d times, %v, %v", tried, got.missing, got.rounds)
	}
	got, err = r.measure(t.Context(), []probe{{"p", fail, withClients}, {"q", work, withClients}})
	if !errors.Is(err, broken) || got.rounds[0][1]["q"][perSecond] != 1 {
		t.Errorf("after a failure of the product itself: %v, %v", err, got.rounds)
	}
}

func TestNamesSuffice(t *testing.T) {
	n := 0
	for _, l := range slices.Concat(loads, signedLoads) {
		for _, server := range l.servers() {
			if l.needsName() && (server == toBroker || server == toSlave) {
				n++
			}
		}
	}
	if n > namesInARound {
		t.Errorf("the brokers need %d names in a round, and have %d", n, namesInARound)
	}
}

func TestOverRocketMQ(t *testing.T) {
	got := &results{rounds: [][]round{nil}, missing: map[string]string{live.at(toServices): "it failed"}}
	for _, n := range []float64{100, 120, 150} {
		got.rounds[0] = append(got.rounds[0], round{
			classicSend1.at(toBroker):   {perSecond: n, p50: 1, p99: 3, cpuEach: 1},
			classicSend1.at(toRocketMQ): {perSecond: 100, p50: 2, p99: 4, cpuEach: 4},
			live.at(toBroker):           {p50: 1, p99: 1, cpuEach: 1},
			live.at(toRocketMQ):         {p50: 2, p99: 1, cpuEach: 2},
			live.at(toServices):         nil,
		})
	}
	for name := range got.rounds[0][0] {
		got.probes = append(got.probes, probe{name: name})
	}
	sameTable(t, overRocketMQ(got), `
| over RocketMQ 5.5.0 (* misses its goal) | rate | p50 | p99 | server CPU |
| live, broker | | 0.50 (0.50..0.50) | 1.00 (1.00..1.00) * | 0.50 (0.50..0.50) * |
| classic send1, broker | 1.20 (1.10..1.35) * | 0.50 (0.50..0.50) | 0.75 (0.75..0.75) | 0.25 (0.25..0.25) |`)
}

// roundsOf are those of a probe that found these rates, and times that are a tenth of them.
func roundsOf(rates ...float64) (all []round) {
	for _, n := range rates {
		all = append(all, round{"p": {perSecond: n, p50: n / 10, cpuEach: 100 / n}, "q": {perSecond: 2}})
	}
	return all
}

func TestTable(t *testing.T) {
	got := &results{
		probes: []probe{{name: "p"}}, rounds: [][]round{roundsOf(3, 1, 20, 4)}, missing: map[string]string{"r": "it is not installed"},
	}
	text := table([]row{
		compare("1", "p", "q", perSecond, 1.5),
		compare("1", "p", "q", perSecond, 2),
		{"2", figure{"p", p50}, figure{}, 0.3},
		{"2", figure{"p", p50}, figure{}, 0},
		compare("3", "p", "r", perSecond, 2),
	}, got) + measured(got)
	want := `
| row | what | this | beside | | ratio (quartiles) | goal | met |
| 1 | p: per second | 3.50 | q | 2.00 | 1.75 (1.25..4.00) | >= 1.5 | yes |
| 1 | p: per second | 3.50 | q | 2.00 | 1.75 (1.25..4.00) | >= 2 | no |
| 2 | p: p50 us | 0.35 | | | | <= 0.3 | no |
| 2 | p: p50 us | 0.35 | | | | | |
| 3 | p: per second | | r | | not measured: it is not installed | >= 2 | |
| measured | median (quartiles) |
| p | cpu us each: 29.2 (20.0..50.0); p50 us: 0.35 (0.25..0.80); per second: 3.50 (2.50..8.00) |`
	sameTable(t, text, want)
}

func TestRevisions(t *testing.T) {
	got := &results{rounds: [][]round{roundsOf(9, 9, 9), roundsOf(10, 10, 10), roundsOf(10, 11, 10.5)}}
	rate, time := compare("4", "p", "q", perSecond, 0), row{id: "3", of: figure{"p", p50}}
	want := `
| row | what | this | 495fd2d | this / 495fd2d (quartiles) | 495fd2d beside itself | within that, or better | CPU |
| 4 | p: per second | 9.00 | 10.0 | 0.90 (0.90..0.90) | 0.96..1.04 | no | 1.11 (1.11..1.11) |
| 3 | p: p50 us | 0.90 | 1.00 | 0.90 (0.90..0.90) | 0.96..1.04 | yes | 1.11 (1.11..1.11) |`
	sameTable(t, revisions([]row{rate, rate, time}, got, "495fd2d"), want)
}

func TestQuartiles(t *testing.T) {
	for want, rounds := range map[spread][]float64{
		{7, 7, 7}: {7}, {6, 5, 7}: {8, 4}, {3, 2, 4}: {100, 2, 4, 3, 0},
	} {
		if got := spreadOf(rounds); got != want {
			t.Errorf("%v: got %v, want %v", rounds, got, want)
		}
	}
}

func TestWithin(t *testing.T) {
	own := spread{1, 0.9, 1.1}
	for _, c := range []struct {
		ratio      spread
		rate, time string
	}{
		{spread{1, 0.5, 2}, "yes", "yes"},
		{spread{0.8, 0.7, 0.95}, "unclear", "yes"},
		{spread{0.8, 0.7, 0.85}, "no", "yes"},
		{spread{1.2, 1.05, 1.3}, "yes", "unclear"},
		{spread{1.2, 1.15, 1.3}, "yes", "no"},
	} {
		rate, time := within(figure{name: perSecond}, c.ratio, own), within(figure{name: p50}, c.ratio, own)
		if rate != c.rate || time != c.time {
			t.Errorf("%v: got %q for a rate and %q for a time", c.ratio, rate, time)
		}
	}
}

func TestAProbeThatRunsOnceHasFiguresForEachRound(t *testing.T) {
	all := figures{"bytes": 7, ofRound("start", 0): 1, ofRound("start", 1): 2, ofRound("start", 10): 3}
	if got, want := inRound(all, 1), (figures{"bytes": 7, "start": 2}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// sameTable compares tables but for the width of their columns.
func sameTable(t *testing.T, got, want string) {
	t.Helper()
	var lines []string
	for line := range strings.Lines(got) {
		if !strings.HasPrefix(line, "|-") && line != "\n" {
			lines = append(lines, strings.Join(strings.Fields(line), " "))
		}
	}
	if got := strings.Join(lines, "\n"); got != strings.TrimSpace(want) {
		t.Errorf("got\n%s\nwant%s", got, want)
	}
}

func TestNarrow(t *testing.T) {
	for _, tc := range []struct{ rows, loads, servers, want string }{
		{"applications", "live,send1", "broker", "send1, broker; live, broker"},
		{"applications", "tag", "", "tag, services; tag, broker; tag, rocketmq"},
		{"applications,6", "live", "slave,rocketmq", putStream512 + "; " + putStreamAsync + "; live, slave; live, rocketmq"},
		{"classic", "live", "broker,services", "classic live, services; classic live, broker"},
		{"idle", "send1", "broker", "8 idle queues, broker; 100000 idle queues, broker"},
		{"applications", "sned", "", `-loads: "sned" is none of send1, send64, backlog, tag, fifo, live, wide, ` +
			"single, batch, connections, sustained, flush1, flush64, catchup, fanout, crowd, indexed, zones, " +
			"steady, grpc-send1, grpc-send64, grpc-backlog, grpc-steady, put, large, " +
			"sql, cold, plain, small, properties, lite, ordered, transaction, timer, retry, reply, 256k, " +
			"grpc-fifo, grpc-simple, after-grpc, query-key, query-id, query-offset, topic-list, topic-settings, " +
			"route, topic-status, progress, broker-status, new-consumer, sparse, create-topic, send16, paced"},
		{"features,durable", "256k", "broker", "features 256k, broker; durable 256k, broker"},
		{"durable", "send1", "services,rocketmq", "durable send1, services; durable send1, rocketmq"},
		{"defaults", "send1", "broker,rocketmq", "durable send1, rocketmq, async flush; durable send1, broker"},
		{"production", "grpc-send1,backlog", "broker", "send1, broker; classic backlog, broker"},
		{"production", "flush1,send1", "broker,rocketmq", "classic send1, broker; classic send1, rocketmq; " +
			"flush1, broker; flush1, rocketmq"},
		{"production", "steady", "services,rocketmq", "classic steady, services; classic steady, rocketmq"},
		{
			"production", "send1,backlog", "services,rocketmq-proxy",
			"classic send1, services; classic send1, rocketmq-proxy; classic backlog, services",
		},
		{"production", "batch", "services,rocketmq", "batch, services; batch, rocketmq"},
		{"production", "grpc-steady", "broker", "steady, broker"},
		{"production", "catchup", "services", "catchup, services"},
		{"dedup", "large", "", largeWindow},
		{"applications", "", "rocketmq", "no row has these -loads and -servers; add a server of Tandem's, such as services"},
	} {
		chosen, _ := choose(rows(), tc.rows, false)
		chosen, err := narrow(chosen, tc.loads, tc.servers)
		var got []string
		for _, p := range probesOf(chosen, false) {
			got = append(got, p.name)
		}
		if err != nil {
			got = []string{err.Error()}
		}
		if strings.Join(got, "; ") != tc.want {
			t.Errorf("%+v: got %q", tc, got)
		}
	}
}

// TestJavaLoads compiles the Java programs, and runs each of their commands.
func TestJavaLoads(t *testing.T) {
	if err := rocketmq.Installed(); err != nil {
		t.Skip(err)
	}
	r := &testbed{settings: settings{disk: t.TempDir()}, began: time.Now()}
	defer r.inRun.close()
	defer r.inPart.close()
	defer r.inRound.close()
	defer maps.Copy(fills, maps.Clone(fills))
	for topic, fill := range fills {
		fill.count = 500
		fills[topic] = fill
	}
	if err := must.Try(func() { r.open(t.Context()) }); err != nil {
		t.Fatal(err)
	}
	for l, want := range map[load]string{
		send64: perSecond, fifo: perSecond, live: p99, classicBacklog: perSecond, classicLive: p99,
		classicWide: perSecond, classicSteady: p99, grpcSteady: p99,
	} {
		l.count = 100
		var got figures
		err := must.Try(func() { got = l.measure(toScratch)(t.Context(), r.revisions[0], l.name) })
		if err = errors.Join(err, r.inProbe.close()); err != nil || got[want] <= 0 {
			t.Errorf("%s: %v, %v", l.at(toScratch), got, err)
		}
	}
}
