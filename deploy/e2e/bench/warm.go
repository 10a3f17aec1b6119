package main

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

const (
	// untilSteady is the value of -warm that leaves the number of rounds to the rule.
	untilSteady = -1
	// mostWarmUps ends the warm-up of a load that does not become steady.
	mostWarmUps = 10
	// tolerance is how far the CPU per message of a warm JVM differs between two rounds, at most.
	tolerance = 0.1
	// mostCompiling is the percentage of the CPU that the compilers of warm JVMs take, at most. The tolerance alone does
	// not suffice: two rounds can agree by chance while RocketMQ has less than half of its final rate.
	mostCompiling = 5
	// warmUpTime replaces -time meanwhile: a JVM that still compiles looks steady over two short rounds.
	warmUpTime = 5 * time.Second
)

// warmUp is a load that is repeated for the sake of JVMs, and their CPU per message in each of its rounds.
type warmUp struct {
	probe
	client    []float64
	servers   []float64 // RocketMQ's together; empty without RocketMQ
	compiling float64   // percent of the CPU, in the last round
}

// steady reports whether the last two rounds differ by less than the tolerance.
func steady(cpu []float64) bool {
	n := len(cpu)
	return n >= 2 && math.Abs(cpu[n-1]-cpu[n-2]) < tolerance*min(cpu[n-1], cpu[n-2])
}

// steady disregards the light client, which is no JVM.
func (w *warmUp) steady() bool {
	switch {
	case w.compiling >= mostCompiling:
		return false
	case isLight(w.name):
		return steady(w.servers)
	}
	return steady(w.client) && (len(w.servers) == 0 || steady(w.servers))
}

// done reports whether the load has had its rounds; fixed is their number, or untilSteady.
func (w *warmUp) done(fixed int) bool {
	if fixed != untilSteady {
		return len(w.client) >= fixed
	}
	return w.steady() || len(w.client) >= mostWarmUps
}

// warmUpsOf returns what warms the JVMs of a part. Tandem needs no such rounds. A Java client is the same JVM for all
// servers, so it is warmed together with RocketMQ, or else at the scratch brokers.
func warmUpsOf(part []probe) (all []*warmUp) {
	for _, p := range part {
		if p.part != besideRocketMQ && p.part < besideProxy {
			continue
		}
		if p = warmedBy(p); !slices.ContainsFunc(all, func(w *warmUp) bool { return w.name == p.name }) {
			all = append(all, &warmUp{probe: p})
		}
	}
	for _, l := range slices.Concat(loads, steadyLoads, signedLoads) {
		plays := func(p probe) bool { return strings.HasPrefix(p.name, l.at("")) || l == live && p.part == idleQueues }
		warms := func(p probe) bool { return p.name == l.at(toRocketMQ) || p.name == l.at(toRocketProxy) }
		if slices.ContainsFunc(part, plays) && !slices.ContainsFunc(part, warms) {
			all = append(all, &warmUp{probe: l.probe(toScratch)})
		}
	}
	for _, f := range features {
		plays := func(p probe) bool { return strings.HasPrefix(p.name, f.at("")) }
		warms := func(p probe) bool { return strings.HasPrefix(p.name, f.at(toRocketMQ)) }
		if slices.ContainsFunc(part, plays) && !slices.ContainsFunc(part, warms) {
			all = append(all, &warmUp{probe: probe{f.at(toScratch), f.measure(toScratch), f.part}})
		}
	}
	return all
}

// warm repeats each load until it is done. The loads take turns: code that was compiled for one load alone would be
// compiled again at the next.
func (r *testbed) warm(ctx context.Context, left []*warmUp, got *results) {
	defer func(d time.Duration) { r.time, r.warming = d, false }(r.time)
	r.time, r.warming = warmUpTime, true
	got.warmUps = append(got.warmUps, left...)
	for n := 1; len(left) > 0; n++ {
		left = slices.DeleteFunc(left, func(w *warmUp) bool { return w.done(r.warmUp) || got.missing[w.name] != "" })
		for _, w := range left {
			numbers := r.revisions[0].take(ctx, w.probe, fmt.Sprint("warm-up ", n), got)
			if numbers == nil {
				continue
			}
			w.client, w.compiling = append(w.client, numbers[clientCPU]), numbers[compiling]
			if w.part >= besideRocketMQ {
				w.servers = append(w.servers, numbers[cpuEach])
			}
		}
	}
}

// warmed returns the table of the warm-ups. Its last column shows whether RocketMQ became cheaper still afterwards.
func warmed(got *results) string {
	lines := [][]string{{"warm-up", "rounds", "steady", clientCPU, cpuEach, "in the rounds that count"}}
	list := func(cpu []float64) string {
		var all []string
		for _, n := range cpu {
			all = append(all, short(n))
		}
		return strings.Join(all, " ")
	}
	for _, w := range got.warmUps {
		verdict, later := "no", ""
		if w.steady() {
			verdict = "yes"
		} else if len(w.client) >= mostWarmUps {
			verdict = "NO, at the cap"
		}
		if len(w.servers) > 0 && got.missing[w.name] == "" && got.rounds[0][0][w.name] != nil {
			later = spreadOf(each(got.rounds[0], figure{w.name, cpuEach}.in)).String()
		}
		lines = append(lines, []string{w.name, fmt.Sprint(len(w.client)), verdict, list(w.client), list(w.servers), later})
	}
	return align(lines)
}
