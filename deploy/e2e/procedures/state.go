package procedures

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

const ledgerUnit = "tandem-ledger"

// layout says which units run on which machines when a section has been followed.
type layout struct {
	nodes   []string
	units   []string // of each node
	witness string
	standby string
}

func brokers(nodes ...string) layout { return layout{nodes: nodes, units: []string{"tandem"}} }

func members(nodes ...string) layout { return layout{nodes: nodes, units: []string{ledgerUnit}} }

func services(nodes ...string) layout {
	return layout{nodes: nodes, units: []string{"tandem-storage", "tandem-configsync", "tandem-proxy"}}
}

// check demands that exactly the layout runs, that it would do so after a reboot, and that it is healthy.
func (l layout) check(ctx context.Context, s *site) {
	for _, h := range s.hosts {
		var wanted []string
		if slices.Contains(l.nodes, h.Name) || h.Name == l.standby {
			wanted = l.units
		} else if h.Name == l.witness {
			wanted = []string{"tandem-witness"}
		}
		for _, name := range wanted {
			u := h.units[name]
			must.Hold(u != nil && u.enabled && u.process != nil, "%s is not enabled and running on %s", name, h.Name)
			l.checkUnit(u, s.release)
		}
		for name, u := range h.units {
			must.Hold(slices.Contains(wanted, name) || !u.enabled && u.process == nil, "%v is still in use", u)
		}
	}
	if l.units[0] == ledgerUnit {
		s.eventually(ctx, "a healthy ledger", func(ctx context.Context) { l.checkLedger(ctx, s) })
		return
	}
	s.eventually(ctx, "a healthy broker group", func(ctx context.Context) { l.checkStatus(ctx, s) })
	s.demandEqualLogs(ctx)
}

var (
	hostName      = regexp.MustCompile(`\b(mq-\d|node\d)\b`)
	storageRow    = regexp.MustCompile(`(?m)^ +(\S+):10911 `)
	configSyncRow = regexp.MustCompile(`(?m)^ +(\S+):10921 `)
	groupID       = regexp.MustCompile(`, id ([0-9a-f]{16})`)
)

// found returns the distinct matches of a pattern's group, sorted.
func found(pattern *regexp.Regexp, text string) (all []string) {
	for _, match := range pattern.FindAllStringSubmatch(text, -1) {
		all = append(all, match[1])
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// checkUnit demands the unpacked release's program and unit file, and a configuration that fits the layout.
func (l layout) checkUnit(u *unit, release string) {
	h := u.host
	program := must.Get(os.Readlink(fmt.Sprintf("/proc/%d/exe", u.process.PID())))
	must.Hold(strings.Contains(program, "/releases/"+release+"/"), "%v runs %s", u, program)
	shipped := must.Get(parseUnitFile(h.read("deploy/config/" + u.name + ".service")))
	must.Hold(u.unitFile == shipped, "%v does not run with the release's unit file", u)

	config := h.read(u.configFile())
	// A ledger keeps its members in its log, and needs the file's new list only for a recovery.
	must.Hold(config == u.config || u.name == ledgerUnit, "%v still runs with an earlier configuration", u)
	if h.Name == l.standby && u.name == "tandem-proxy" { // A proxy lists only its own site.
		l.nodes = nil
	}
	listed := found(hostName, fmt.Sprint(parseYAML(config)))
	listed = slices.DeleteFunc(listed, func(name string) bool { return name == l.witness })
	must.Hold(slices.Equal(listed, l.nodes), "the configuration of %v lists %v instead of %v", u, listed, l.nodes)
}

func (l layout) checkStatus(ctx context.Context, s *site) {
	status := must.Get(s.tandemctl(ctx, "status"))
	must.Hold(strings.Contains(status, "failover: ready"), "failover is not ready\n%s", status)
	for _, row := range []*regexp.Regexp{storageRow, configSyncRow} {
		must.Hold(slices.Equal(withoutStandby(found(row, status)), l.nodes), "the nodes are not %v\n%s", l.nodes, status)
	}
}

func (l layout) checkLedger(ctx context.Context, s *site) {
	status := must.Get(s.tandemctl(ctx, "ledger status"))
	must.Hold(slices.Equal(found(hostName, status), l.nodes) && !strings.Contains(status, "non-voter"),
		"the voters are not %v\n%s", l.nodes, status)
	must.Hold(len(found(groupID, status)) == 1 && len(groupID.FindAllString(status, -1)) == len(l.nodes),
		"the members do not have one settled id\n%s", status)
}

func (s *site) demandEqualLogs(ctx context.Context) {
	storages := withPort(s.nodes(), "10911")
	for _, other := range storages[1:] {
		must.Get(s.tandemctl(ctx, fmt.Sprintf("verify --wait %v %s %s", s.limit.Patience, storages[0], other)))
	}
}

// sendsWork is the state of a group that serves, although it lacks a node.
func sendsWork(ctx context.Context, s *site) {
	s.eventually(ctx, "a confirmed send", func(ctx context.Context) {
		must.Get(s.tandemctl(ctx, "put --topic orders probe"))
	})
}

// hasBackup demands a backup on the workstation that the unpacked release can restore.
func hasBackup(file string) func(context.Context, *site) {
	return func(ctx context.Context, s *site) {
		s.host(workstation).shell(ctx, "tandemctl restore --dry-run "+file, 0)
	}
}
