package procedures

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// This file has the procedures that take what this release has installed and written back to the last release.

const (
	groupsFile = "/var/lib/tandem/config/subscriptionGroup.json"
	// abandonedGroups fill several MiB of groupsFile, so that a node rewrites it only about twice a minute.
	abandonedGroups = 6000
	// lateGroup is created when groupsFile is large. At first, only the table's journal has it.
	lateGroup = "created-late"

	// snapshotFile has the coordinator's state, with at least idleTimeSize bytes for each consumer group's idle time.
	snapshotFile, idleTimeSize = "/var/lib/tandem/config/tandem/inflight", 8
	// unreadableSnapshot is the warning of a coordinator that has to begin without the state of the previous one.
	unreadableSnapshot = "the snapshot of messages in flight cannot be read"
)

// rollBackOf follows the sections of an upgrade with the last release's files. No send may fail.
func rollBackOf(name string, install section, headings ...string) procedure {
	return procedure{
		name: name, to: lastRelease, setup: []section{install},
		task: []section{
			newSection(upgradePage, hasBackup("before-rollback.tar"), "Roll back"),
			newSection(upgradePage, install.reached, headings...),
		},
	}
}

// adaptSettings is needed without ACLs. The clusters that have them already allow plain text.
func adaptSettings() section { return newSection(upgradePage, inTurn(), "Adapt the settings to 0.9.0") }

// rollBackPair takes a pair back that has no ACLs.
func rollBackPair(install section) procedure {
	back := rollBackOf("roll-back-pair", install, "Upgrade brokers", "Upgrade a witness")
	back.task = slices.Insert(back.task, 1, adaptSettings())
	return back
}

// rollBack goes back node by node. This release has changed its master under load before.
func (p protection) rollBack() procedure {
	p.layout.standby = ""
	back := rollBackOf("roll-back", p.install, p.upgradeHeading)
	back.task[0].event = inTurn(useTables, promote("mq-1"), createLateGroup)
	back.task[1].reached = inTurn(p.healthy, hasKeptTables)
	return back
}

// rollBackAfterCrash lets the last release open what killed programs have left. All are killed together, so that no
// node can replace its data with a copy from a running one. The last release must also restore the archive.
func (p protection) rollBackAfterCrash() procedure {
	back := rollBackOf("roll-back-crash", p.install)
	back.setup, back.sendsMayFail = append(back.setup, p.archive, p.standby), nodesAreDown
	prepare := back.task[0].after(inTurn(useTables, promote("mq-1")))
	prepare.reached = inTurn(prepare.reached, createLateGroup, crashIntoUnpackedRelease, p.healthy, hasKeptTables)
	back.task = []section{prepare, p.archiveDrill()}
	return back
}

// rollBackLedger kills the first member, and stops the others as the page says.
func rollBackLedger(install section) procedure {
	crash := func(_ context.Context, s *site) { s.host("node0").crash() }
	return procedure{name: "roll-back-ledger", isLedger: true, to: lastRelease, setup: []section{install}, task: []section{
		adaptSettings(),
		newSection(upgradePage, install.reached, "Upgrade a ledger").beforeCommand("bin/ledger", crash),
	}}
}

// useTables changes the accounts, and adds so many idle consumer groups that their table counts as large.
func useTables(ctx context.Context, s *site) {
	s.createAccount(ctx, formerAccount)
	s.createAccount(ctx, laterAccount)
	must.Get(s.tandemctl(ctx, "account delete --yes "+formerAccount))

	groups := map[string]any{}
	for i := range abandonedGroups {
		name := fmt.Sprint("abandoned-", i)
		groups[name] = map[string]string{"groupName": name}
	}
	file := filepath.Join(s.Dir, path.Base(groupsFile))
	must.Do(os.WriteFile(file, must.Get(json.Marshal(map[string]any{"subscriptionGroupTable": groups})), 0o600))
	must.Get(s.tandemctl(ctx, "config import --yes --addr "+s.master(ctx)+":10921 "+file))
	s.eventually(ctx, "the idle consumer groups in the files", func(ctx context.Context) {
		for _, name := range s.nodes() {
			must.Hold(strings.Contains(s.host(name).read(groupsFile), "abandoned-"), "%s has not written them", name)
		}
		size := len(s.host(s.master(ctx)).read(snapshotFile))
		must.Hold(size > abandonedGroups*idleTimeSize, "a snapshot of %d bytes lacks their idle times", size)
	})
}

func createLateGroup(ctx context.Context, s *site) {
	must.Get(s.tandemctl(ctx, "group create "+lateGroup))
}

// crashIntoUnpackedRelease kills all programs, and starts the unpacked release on their data.
func crashIntoUnpackedRelease(ctx context.Context, s *site) {
	units, nodes := s.started(), s.nodes()
	for _, u := range slices.Backward(units) {
		u.kill()
	}
	needsJournal := func(name string) bool { return !strings.Contains(s.host(name).read(groupsFile), lateGroup) }
	must.Hold(slices.ContainsFunc(mainSite(), needsJournal), "all nodes have rewritten %s", groupsFile)
	for _, name := range nodes {
		h := s.host(name)
		h.shell(ctx, "install bin/* /usr/local/bin/; install -m 644 deploy/config/*.service /etc/systemd/system/", 0)
		h.systemctl(ctx, []string{"daemon-reload"})
	}
	for _, u := range units {
		u.start(ctx, 0)
	}
	s.awaitPorts(ctx)
}

// hasKeptTables demands the accounts and the consumer groups, and that each coordinator could read its snapshot.
func hasKeptTables(ctx context.Context, s *site) {
	s.demandLogin(ctx, laterAccount, formerAccount, withPort(mainSite(), "8081")...)
	list := s.succeed(ctx, "group list")
	listed := strings.Count(list, "abandoned-")
	must.Hold(listed == abandonedGroups, "%d of %d abandoned consumer groups are listed", listed, abandonedGroups)
	must.Hold(strings.Contains(list, lateGroup), "the consumer group %s is gone", lateGroup)
	for _, u := range s.started() {
		log := string(must.Get(os.ReadFile(u.logFile())))
		must.Hold(!strings.Contains(log, unreadableSnapshot), "%v has logged that %s", u, unreadableSnapshot)
	}
}
