package main

import (
	"context"
	"slices"
	"strings"
	"testing"
)

func TestWarmUpIsDone(t *testing.T) {
	for _, tc := range []struct {
		name            string
		client, servers []float64
		fixed           int
		want            bool
	}{
		{"one round", []float64{100}, []float64{100}, untilSteady, false},
		{"both steady", []float64{500, 109, 100}, []float64{900, 100, 109}, untilSteady, true},
		{"the servers fall by a tenth", []float64{100, 100}, []float64{110, 100}, untilSteady, false},
		{"the client rises", []float64{100, 120}, []float64{100, 100}, untilSteady, false},
		{"steady earlier", []float64{100, 100, 50}, nil, untilSteady, false},
		{"without RocketMQ", []float64{100, 95}, nil, untilSteady, true},
		{"at the cap", slices.Repeat([]float64{1, 2}, mostWarmUps/2), nil, untilSteady, true},
		{"no rounds wanted", nil, nil, 0, true},
		{"steady before the fixed count", []float64{100, 100}, nil, 3, false},
		{"the fixed count", []float64{900, 100}, nil, 2, true},
	} {
		if got := (&warmUp{client: tc.client, servers: tc.servers}).done(tc.fixed); got != tc.want {
			t.Errorf("%s: done is %v", tc.name, got)
		}
	}
}

// TestWarmUpsSpareTheMeasuredTandem: RocketMQ or the scratch brokers get each load of a JVM.
func TestWarmUpsSpareTheMeasuredTandem(t *testing.T) {
	for _, tc := range []struct{ rows, loads, servers, want string }{
		{"applications,classic", "live", "", "live, rocketmq; classic live, rocketmq"},
		{"applications", "send1,tag", "services,broker", "send1, scratch; tag, scratch"},
		{"production", "steady,grpc-steady", "", "classic steady, rocketmq; steady, rocketmq"},
		{"production", "steady,grpc-steady", "services", "classic steady, scratch; steady, scratch"},
		{"production", "send1", "services,rocketmq-proxy", "classic send1, rocketmq-proxy"},
		{"features", "sql", "services", "features sql, scratch"},
		{"durable,defaults", "paced", "", "durable paced, rocketmq, async flush; durable paced, rocketmq"},
		{"defaults", "paced", "", "durable paced, rocketmq, async flush"},
		{"idle", "", "", "live, scratch"},
		{"rights", "", "", "signed send64, scratch; signed classic send64, scratch"},
		{"dedup", "", "", "send1, scratch; send64, scratch; classic send1, scratch; classic send64, scratch"},
		{"rmq,13,disk", "", "", rocket1 + "; " + rocket64},
	} {
		chosen, _ := choose(rows(), tc.rows, false)
		chosen, err := narrow(chosen, tc.loads, tc.servers)
		var got []string
		for _, w := range warmUpsOf(probesOf(chosen, false)) {
			got = append(got, w.name)
		}
		if err != nil || strings.Join(got, "; ") != tc.want {
			t.Errorf("%+v: got %q, %v", tc, got, err)
		}
	}
}

// TestWarmedCountsRounds: each load has the rounds that it needs, and none of them counts.
func TestWarmedCountsRounds(t *testing.T) {
	spends := func(cpu ...float64) measurement {
		return func(context.Context, *revision, string) figures {
			next := cpu[0]
			cpu = append(cpu[1:], next)
			return figures{cpuEach: next, clientCPU: 200}
		}
	}
	got, err := fakeTestbed(settings{rounds: 1, warmUp: untilSteady}).measure(t.Context(), []probe{
		{"settles", spends(900, 400, 380, 370), besideProxy}, {"swings", spends(100, 200), besideProxy},
	})
	if err != nil {
		t.Fatal(err)
	}
	sameTable(t, warmed(got), `
| warm-up | rounds | steady | client's cpu us each | cpu us each | in the rounds that count |
| settles | 3 | yes | 200 200 200 | 900 400 380 | 370 (370..370) |
| swings | 10 | NO, at the cap | `+strings.Repeat("200 ", 10)+"| "+strings.Repeat("100 200 ", 5)+"| 100 (100..100) |")
}
