package main

import (
	"fmt"
	"slices"
	"strings"
)

// row is a line of the table: a figure of the product, and one of the same round that stands beside it.
type row struct {
	id     string
	of     figure
	beside figure // none: the figure is held against its goal as it is
	goal   goal
}

// value is the ratio in a round.
func (r row) value(in round) float64 {
	if r.beside == (figure{}) {
		return r.of.in(in)
	}
	return r.of.in(in) / r.beside.in(in)
}

// figure is one number of a probe.
type figure struct{ probe, name string }

func (f figure) String() string { return f.probe + ": " + f.name }

func (f figure) in(r round) float64 { return r[f.probe][f.name] }

// rate says that more is better; else it is a time, or bytes, of which less is.
func (f figure) rate() bool { return f.name == perSecond || f.name == mbPerSecond }

// Names of figures.
const (
	perSecond, mbPerSecond = "per second", "MB/s"
	p50, p99               = "p50 us", "p99 us"
	p999, longest          = "p99.9 us", "longest us"
	longestToP99           = "longest / p99"
	cpuEach, cpuGB         = "cpu us each", "cpu s/GB"
	clientCPU              = "client's cpu us each"
	untilReady             = "s until ready"
)

// round is what the probes of one round returned, by their names.
type round map[string]figures

// goal is a bound of a row's value: the least for a rate, else the most. 0: it is only reported.
type goal float64

func (g goal) text(r row) string {
	switch {
	case g == 0:
		return ""
	case r.of.rate():
		return fmt.Sprintf(">= %.4g", g)
	}
	return fmt.Sprintf("<= %.4g", g)
}

func (g goal) met(r row, value float64) string {
	switch {
	case g == 0:
		return ""
	case r.of.rate() && value >= float64(g), !r.of.rate() && value <= float64(g):
		return "yes"
	}
	return "no"
}

// compare makes a row of the same figure of two probes.
func compare(id, of, beside, name string, g goal) row {
	return row{id, figure{of, name}, figure{beside, name}, g}
}

// rows are all lines. The ids group them; more than one line may share one.
func rows() []row {
	return slices.Concat(storageRows(), ledgerRows(), diskRows(), witnessRows(), configRows(), idleRows(),
		restRows(), applicationRows(), productionRows(), rightsRows(), protectedRows(), dedupRows(), traceRows(),
		storeRows(), featureRows())
}

func storageRows() []row {
	return []row{
		compare("1", frames32Cached, plainTCP, mbPerSecond, 0),
		compare("1", frames256Cached, plainTCP, mbPerSecond, 0),
		compare("2", frames32, plainTCP, mbPerSecond, 0),
		compare("2", frames256, plainTCP, mbPerSecond, 0),
		{id: "3", of: figure{putCall1, p50}},
		{id: "3", of: figure{putCall1, p99}},
		{id: "3", of: figure{putCall1, cpuEach}},
		{id: "3", of: figure{putCall1, clientCPU}},
		compare("6", putStream512, putStreamAsync, perSecond, 0.8),
		compare("8", slaves2, slaves1, perSecond, 0.7),
		compare("8", slaves4, slaves1, perSecond, 0.5),
		compare("8", slaves8, slaves1, perSecond, 0.28),
		compare("8", slaves8, slaves1, p99, 4),
		compare("15", putCall64, putStream64, perSecond, 0.8),
		compare("15", putCall512, putStream512, perSecond, 0),
		compare("rmq", putStream64, rocket64, perSecond, 20),
		compare("rmq", putCall64, rocket64, perSecond, 10),
		compare("rmq", putStream1, rocket1, p50, 0.25),
		compare("rmq", putCall1, rocket1, p50, 0),
		compare("key", search1, rocketSearch1, p50, 0),
		compare("key", search64, rocketSearch64, perSecond, 0),
	}
}

func ledgerRows() []row {
	return []row{
		{id: "3", of: figure{addCall1, p50}},
		compare("11", addCall1, raft1, p50, 0),
		compare("11", addCall64, raft64, perSecond, 1),
		compare("11", addCall512, raft512, perSecond, 0),
		compare("11", addStream1, raft1, p50, 0),
		compare("11", addStream64, raft64, perSecond, 0),
		compare("11", addStream512, raft512, perSecond, 0),
		compare("13", addCall1+asyncFlush, nats1, p50, 0.9),
		compare("13", addCall64+asyncFlush, nats64, perSecond, 1.5),
		compare("13", addCall512+asyncFlush, nats512, perSecond, 0),
		compare("13", addStream1+asyncFlush, nats1, p50, 0),
		compare("13", addStream64+asyncFlush, nats64, perSecond, 2),
		compare("13", addStream512+asyncFlush, nats512, perSecond, 4),
		compare("13", addStream4096+asyncFlush, natsFast, perSecond, 1.5),
		compare("15", addCall64, addStream64, perSecond, 0.8),
		compare("15", addCall512, addStream512, perSecond, 0),
		{id: "tail", of: figure{tailOld, perSecond}},
		{id: "tail", of: figure{tailNew, perSecond}},
	}
}

// diskRows show the pauses that flushes and new files cause.
func diskRows() (all []row) {
	for _, probe := range []string{putDisk, putDiskSmall, addDisk} {
		for _, name := range []string{perSecond, p99, p999, longest} {
			all = append(all, row{id: "disk", of: figure{probe, name}})
		}
		all = append(all, row{id: "disk", of: figure{probe, longestToP99}, goal: 10})
	}
	return all
}

// configRows are the lines of the config sync service; those of "config" a group of nine with 100,000 topics, 20,000 groups and
// 1,000,000 offsets.
func configRows() []row {
	at := func(name string, g goal) row { return row{"config", figure{fullScale, name}, figure{}, g} }
	return []row{
		compare("commit", commitStream1, commitCall, perSecond, 5),
		compare("commit", commits16, commitCall, perSecond, 5),
		at("change p99 ms", 1000),
		at("idle round B", 1023),
		at("largest message MiB", 4),
		at("first sync s", 0),
		at("master most MiB", 0),
		compare("config", fullScale, quarterScale, "master most B an entry", 1.2),
		at("slave most MiB", 0),
		compare("config", fullScale, quarterScale, "slave most B an entry", 1.2),
	}
}

// choose returns the rows of a list as 3,15. An empty list means all; with another revision, which is measured twice,
// it leaves out the rows that take minutes, and searches.
func choose(all []row, list string, revisions bool) ([]row, error) {
	if list == "" {
		long := []string{
			"config", "key", idleID, applicationsID, classicID, productionID, rightsID, witnessID, dedupID, tracesID,
			protectedID, restID, storeID, snapshotID, featuresID, durableID, defaultsID,
		}
		return slices.DeleteFunc(all, func(r row) bool { return revisions && slices.Contains(long, r.id) }), nil
	}
	var chosen []row
	for id := range strings.SplitSeq(list, ",") {
		n := len(chosen)
		for _, r := range all {
			if r.id == strings.TrimSpace(id) {
				chosen = append(chosen, r)
			}
		}
		if n == len(chosen) {
			return nil, fmt.Errorf("there is no row %q; there are %s", id, ids(all))
		}
	}
	return chosen, nil
}

func ids(all []row) string {
	var out []string
	for _, r := range all {
		if !slices.Contains(out, r.id) {
			out = append(out, r.id)
		}
	}
	return strings.Join(out, ", ")
}
