package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

const (
	featuresID, durableID, defaultsID = "features", "durable", "defaults"

	// featureTime is the length of a profile. Most of these loads are shorter.
	featureTime = 3 * time.Second
	// featureBacklog is the number of messages in the backlog of these rows.
	featureBacklog = 120_000

	// Commands of FeatureLoads.java that several loads have, or begin with.
	by16       = "live callers=16"
	grpcSimple = by16 + " consumer=grpc-simple"
	queryBy    = "query stored=20000 callers=8 by="
	adminCall  = "admin topics=5000 call="
)

var byAllClients = javaClient{featuresID, clients.Admin, "FeatureLoads"}

// feature is a load of FeatureLoads.java. The word cold or afterGRPC in its command is meant for this program.
type feature struct {
	part    part
	name    string
	count   int
	command string
}

// features are measured in this order. What changes a server for good comes late, or has a part of its own.
var features = []feature{
	{featured, "backlog", featureBacklog, "backlog groups=2 batch=32"},
	{featured, "tag", featureBacklog, "backlog groups=3 filter=tag"},
	{featured, "sql", featureBacklog, "backlog groups=2 filter=sql"},
	{featured, "cold", featureBacklog, "backlog batch=32 cold"},
	{featured, "plain", 10_000, by16},
	{featured, "small", 10_000, by16 + " size=100"},
	{featured, "properties", 8000, by16 + " properties=20"},
	{featured, "lite", 8000, by16 + " consumer=lite"},
	{featured, "fanout", 400, "live callers=2 pace=200 groups=20"},
	{featured, "ordered", 8000, by16 + " type=FIFO"},
	{featured, "transaction", 6000, by16 + " type=TRANSACTION"},
	{featured, "timer", 6000, by16 + " type=DELAY"},
	{featured, "retry", 8000, by16 + " failEach=5"},
	{featured, "reply", 4000, "reply callers=16 listeners=16"},
	{featured, "256k", 400, "live callers=4 size=262144"},
	{featured, "grpc-fifo", 3000, by16 + " consumer=grpc-push type=FIFO"},
	{featured, "grpc-simple", 3000, grpcSimple},
	{featured, "after-grpc", 10_000, by16 + " afterGRPC"},
	{featured, "query-key", 4000, queryBy + "key"},
	{featured, "query-id", 4000, queryBy + "id"},
	{featured, "query-offset", 4000, queryBy + "offset"},

	{manyTopics, "topic-list", 40, adminCall + "list"},
	{manyTopics, "topic-settings", 20, adminCall + "settings"},
	{manyTopics, "route", 4000, adminCall + "route callers=4"},
	{manyTopics, "topic-status", 2000, adminCall + "topic callers=4"},
	{manyTopics, "progress", 400, adminCall + "progress callers=4"},
	{manyTopics, "broker-status", 40, adminCall + "broker"},
	{manyTopics, "new-consumer", 0, "start topics=5000 used=1000"},
	{manyTopics, "sparse", 4000, "live callers=2 pace=200 topics=5000 used=1000"},
	{manyTopics, "create-topic", 10, adminCall + "create"},

	{flushing, "send1", 3000, "live callers=1"},
	{flushing, "send16", 10_000, by16},
	{flushing, "send64", 20_000, "live callers=64"},
	{flushing, "paced", 10_000, "live callers=8 pace=2000"},
	{flushing, "transaction", 6000, by16 + " type=TRANSACTION"},
	{flushing, "256k", 400, "live callers=4 size=262144"},
}

// rows returns the id of the rows that compare the load at equal settings.
func (f feature) rows() string {
	if f.part == flushing {
		return durableID
	}
	return featuresID
}

func (f feature) at(server string) string { return f.rows() + " " + f.name + ", " + server }

// has reports whether the command has a verb or an option.
func (f feature) has(word string) bool {
	return slices.ContainsFunc(strings.Fields(f.command), func(w string) bool {
		return w == word || strings.HasPrefix(w, word+"=")
	})
}

// goal returns the bound of a figure's ratio to RocketMQ at equal settings.
func (f feature) goal(server, name string) goal {
	durableRates := map[string]map[string]goal{
		"send1":  {toBroker: 1.1, toServices: 1},
		"send16": {toBroker: 1.8, toServices: 1.6},
		"send64": {toBroker: 2, toServices: 1.6},
	}
	if g := durableRates[f.name][server]; g != 0 && name == perSecond {
		return g
	}
	return map[string]goal{perSecond: 1, cpuEach: 0.5}[name]
}

// featureRows have equal settings first. The rows defaults then hold the same measurements of Tandem's SYNC_FLUSH
// against RocketMQ's ASYNC_FLUSH.
func featureRows() []row {
	var equal, defaults []row
	for _, f := range features {
		names := []string{perSecond, cpuEach}
		if f.has("pace") {
			names = []string{p50, p99, cpuEach}
		}
		for _, name := range names {
			for _, server := range []string{toServices, toBroker} {
				equal = append(equal, compare(f.rows(), f.at(server), f.at(toRocketMQ), name, f.goal(server, name)))
				if f.part != flushing {
					continue
				}
				r := compare(defaultsID, f.at(server), f.at(toRocketMQ+asyncFlush), name, 0)
				if f.name == send64.name && name == perSecond {
					r.goal = 1
				}
				defaults = append(defaults, r)
			}
		}
	}
	return append(equal, defaults...)
}

func featureProbes() (all []probe) {
	beside := map[part]part{featured: besideFeatured, manyTopics: besideManyTopics, flushing: besideFlushing}
	for _, f := range features {
		var ours, theirs string // the variants of the servers
		switch {
		case f.part == flushing:
			ours, theirs = withSyncFlush, withSyncFlush
			all = append(all, probe{f.at(toRocketMQ + asyncFlush), f.measure(toRocketMQ), besideFlushing})
		case f.has("query"):
			ours = withKeyIndex
		}
		all = append(all, probe{f.at(toServices), f.measure(toServices + ours), f.part},
			probe{f.at(toBroker), f.measure(toBroker + ours), f.part},
			probe{f.at(toRocketMQ), f.measure(toRocketMQ + theirs), beside[f.part]})
	}
	return all
}

// measure measures the load on a server. Its clients start before the measurement and stop after it.
func (f feature) measure(server string) measurement {
	return func(ctx context.Context, v *revision, name string) figures {
		v.needs(classicPackage)
		j, s := v.java(ctx, byAllClients), v.site(ctx, server, javaClient{})
		tell := func(command string) error {
			_, err := f.load(command).run(ctx, j, s.endpointOf(byClassic), "")
			return err
		}
		s.once("first sends", func() { s.sendFirst(ctx) })
		if f.has("afterGRPC") {
			s.once("a gRPC consumer", func() { must.Do(errors.Join(tell(grpcSimple+s.options()), tell("leave"))) })
		}
		v.inProbe.atEnd(func() error {
			return errors.Join(tell("leave"), must.Try(func() { s.settle(ctx) }))
		})
		if f.has("backlog") && !f.has("cold") { // The machine may have taken the unused backlog out of the page cache.
			must.Do(errors.Join(tell(f.command+s.options()), tell("run"), tell("leave")))
		}
		must.Do(tell(f.command + s.options()))
		s.settle(ctx)
		if f.has("cold") {
			evict(s.log, span{0, s.logEnd(ctx)}, s.store.PID())
		}
		before := bytesRead(s.store.PID())
		got := f.load("run").watch(ctx, v, name, s, s.endpointOf(byClassic))
		if f.has("cold") {
			got[fromDisk] = (bytesRead(s.store.PID()) - before) / 1e6
			must.Hold(got[fromDisk]*1e6 >= 0.9*float64(f.count*lightBody),
				"only %.0f MB came from the disk: the backlog was in a cache", got[fromDisk])
		}
		return got
	}
}

func (f feature) load(command string) load {
	return load{byAllClients, f.name, f.name, f.count, command, featureTime}
}

// options tell FeatureLoads.java about the server.
func (s *site) options() string {
	options := fmt.Sprintf(" broker=%s grpc=%s", s.broker, s.endpoint)
	if s.group == nil { // it is RocketMQ
		options += " atOnce"
	}
	return options
}
