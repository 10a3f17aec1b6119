package main

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"
)

func TestEachLoadOfProductionIsAStage(t *testing.T) {
	chosen, _ := choose(rows(), productionID, false)
	var got []string
	for _, part := range parts(probesOf(chosen, false)) {
		for _, stage := range stages(part) {
			load, _, _ := strings.Cut(stage[0].name, ", ")
			got = append(got, load)
			want := 3
			if slices.Contains([]string{"single", "batch", "classic send1", "classic send64"}, load) {
				want++ // RocketMQ's separate proxy
			}
			if len(stage) != want {
				t.Errorf("the stage of %s has %d servers", load, len(stage))
			}
		}
	}
	want := "send1,send64,backlog,classic send1,classic send64,classic backlog,classic wide,classic steady,steady," +
		"single,batch,connections,sustained,catchup,fanout,crowd,indexed,flush1,flush64,zones"
	if strings.Join(got, ",") != want {
		t.Errorf("the stages are %q", got)
	}
}

func TestInProduction(t *testing.T) {
	chosen, _ := choose(rows(), productionID, false)
	chosen, _ = narrow(chosen, "catchup,fanout", "")
	got := &results{missing: map[string]string{"fanout, broker": "it failed"}, rounds: [][]round{{{
		"catchup, broker": {p99: 8, perSecond: 30}, "catchup, services": {p99: 8, perSecond: 10},
		"catchup, rocketmq": {p99: 10, perSecond: 20},
		"fanout, services":  {cpuEach: 50}, "fanout, rocketmq": {cpuEach: 100},
	}}}}
	sameTable(t, inProduction(chosen, got), `
| over RocketMQ 5.5.0 (* misses its goal) | RocketMQ | broker | services |
| catchup: p99 us | 10.0 | 0.80 (0.80..0.80) * | 0.80 (0.80..0.80) |
| catchup: per second | 20.0 | 1.50 (1.50..1.50) | 0.50 (0.50..0.50) * |
| fanout: cpu us each | 100 | | 0.50 (0.50..0.50) |`)
}

func TestOverSeparateProxy(t *testing.T) {
	chosen, _ := choose(rows(), productionID, false)
	chosen, _ = narrow(chosen, "single,batch", "services,rocketmq-proxy")
	got := &results{missing: map[string]string{"batch, rocketmq-proxy": "it failed"}, rounds: [][]round{{{
		"single, services": {perSecond: 30, cpuEach: 1}, "single, rocketmq-proxy": {perSecond: 20, cpuEach: 4},
	}}}}
	sameTable(t, inProduction(chosen, got)+overSeparateProxy(chosen, got), `
| over RocketMQ 5.5.0 with its separate proxy | RocketMQ | services |
| single: per second | 20.0 | 1.50 (1.50..1.50) |
| single: cpu us each | 4.00 | 0.25 (0.25..0.25) |`)
}

func TestCheckSecure(t *testing.T) {
	for _, c := range []struct{ rows, servers, want string }{
		{productionID, "services,broker", "<nil>"},
		{productionID, "", "beside RocketMQ"},
		{productionID, "broker,rocketmq", "beside RocketMQ"},
		{productionID, "services,rocketmq-proxy", "beside RocketMQ"},
		{"production,rmq", "services", "not with the rows rmq"},
	} {
		chosen, _ := choose(rows(), c.rows, false)
		if err := checkSecure(chosen, c.servers); !strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%+v: got %v", c, err)
		}
	}
}

func TestWhenALightLoadIsWarm(t *testing.T) {
	w := &warmUp{probe: probe{name: "single, rocketmq"}}
	if w.done(untilSteady) {
		t.Error("RocketMQ counts as warm before its first round")
	}
	w.client, w.servers = []float64{5, 9}, []float64{100, 101}
	if !w.steady() {
		t.Error("the light client prolongs the warm-up")
	}
	w.compiling = 30
	if w.steady() {
		t.Error("a RocketMQ that still compiles counts as warm")
	}
	w.servers[1], w.compiling = 80, 0
	if w.steady() {
		t.Error("a RocketMQ that becomes faster counts as warm")
	}
}

func TestMappingsOfAPartOfAFile(t *testing.T) {
	const maps = "10000-14000 rw-s 00000000 fe:00 7    /log/0\n" +
		"14000-18000 r--s 00004000 fe:00 7    /log/0\n" +
		"20000-21000 r--s 00007000 fe:00 7    /log/0\n" +
		"30000-38000 rw-s 00000000 fe:00 8    /other/log/0\n"
	got, want := mappings(maps, "/log/0", span{0x1000, 0x6000}), []span{{0x11000, 0x14000}, {0x14000, 0x16000}}
	if !slices.Equal(got, want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

func TestSimilarLoadsShareTheirWarmUp(t *testing.T) {
	chosen, _ := choose(rows(), productionID, false)
	chosen, _ = narrow(chosen, "single,sustained,indexed", "")
	var got []string
	for _, w := range warmUpsOf(probesOf(chosen, false)) {
		got = append(got, w.name)
	}
	if want := []string{"single, rocketmq", "single, rocketmq-proxy", "batch, rocketmq"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestTheSenderPausesBeforeTheKernelWrites(t *testing.T) {
	for _, c := range []struct {
		dirty, writing, threshold int // MiB
		want                      bool
	}{{500, 200, 2000, false}, {500, 300, 2000, true}, {350, 0, 400, true}} {
		pages := (1 << 20) / os.Getpagesize()
		text := fmt.Sprintf("nr_free_pages 1\nnr_dirty_background_threshold %d\nnr_dirty %d\nnr_writeback %d\n",
			c.threshold*pages, c.dirty*pages, c.writing*pages)
		if disksAreBehind(text) != c.want {
			t.Errorf("%+v: got the opposite", c)
		}
	}
}

func TestWritesPastTheLimitAreCounted(t *testing.T) {
	for byMachine, want := range map[float64]float64{170: 100, 180: 100, 220: 120} {
		if got := writtenByBusiest([]float64{100, 80}, byMachine); got != want {
			t.Errorf("of %v bytes, the busier node has %v, want %v", byMachine, got, want)
		}
	}
}
