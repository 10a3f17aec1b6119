package procedures

import (
	"context"
	"slices"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// upgradeOf upgrades what the last release has installed. Its routes are shared, so no send may fail.
func upgradeOf(name string, install section, headings ...string) procedure {
	return procedure{
		name: name, from: lastRelease, setup: []section{install},
		task: []section{
			newSection(upgradePage, hasBackup("before-upgrade.tar"), "Upgrade"),
			newSection(upgradePage, install.reached, headings...),
		},
	}
}

// upgradeOfOpen upgrades a cluster without ACLs, and closes it.
func upgradeOfOpen(name string, install section, headings ...string) procedure {
	upgrade := upgradeOf(name, install, headings...)
	upgrade.task = append(upgrade.task[:1], inTwoRounds(upgrade.task[1])...)
	last := &upgrade.task[len(upgrade.task)-1]
	last.reached = inTurn(last.reached, administers("backup closed.tar --force --addr mq-0:8081"))
	return upgrade
}

// inTwoRounds follows an upgrade once to give the cluster key to all processes, and again to have them demand it.
func inTwoRounds(upgrade section) []section {
	return []section{
		newSection(upgradePage, inTurn(), "Add the cluster key").after(noteHosts), upgrade,
		newSection(upgradePage, inTurn(), "Close the cluster"), upgrade,
	}
}

// declareStandby is the step that a standby which lists itself needs before the upgrade.
func declareStandby(healthy func(context.Context, *site)) section {
	declare := newSection(upgradePage, inTurn(healthy, knowsStandby), "Declare a standby that lists itself")
	declare.release = lastRelease
	return declare
}

// upgradeWithOpenStandby upgrades brokers that have no ACLs, and a standby which they do not list.
func upgradeWithOpenStandby(name string, install section) procedure {
	all := brokers(mainSite()...)
	all.standby = standbyHost
	installed := inTurn(install.reached, addSelfListedStandby)
	install.reached = all.check
	upgrade := upgradeOfOpen(name, install, "Upgrade brokers")
	upgrade.form, upgrade.setup[0].reached = brokerForm, installed
	upgrade.task = slices.Insert(upgrade.task, 0, declareStandby(all.check))
	return upgrade
}

// upgradeWithOldSettings is that upgrade for brokers that still have local routes.
func upgradeWithOldSettings(install section) procedure {
	install.reached = inTurn(install.reached, keepRoutesLocal)
	upgrade := upgradeWithOpenStandby("upgrade-old-settings", install)
	healthy := upgrade.task[len(upgrade.task)-1].reached
	upgrade.task = append(upgrade.task, newSection(upgradePage, healthy, "Turn on shared routes"))
	upgrade.sendsMayFail = routesAreLocal
	return upgrade
}

func keepRoutesLocal(ctx context.Context, s *site) {
	units := s.started()
	for _, u := range slices.Backward(units) {
		u.kill()
		u.host.edit(brokerFile, "proxy: {classic: {routes: local}}")
	}
	for _, u := range units {
		u.start(ctx, 0)
	}
}

func knowsStandby(ctx context.Context, s *site) {
	s.eventually(ctx, "a standby that the master knows", func(ctx context.Context) {
		standby := s.statusOf(ctx, standbyHost).GetSite()
		others := s.statusOf(ctx, s.master(ctx)).GetSite().GetOtherSite()
		must.Hold(standby.GetStandby() && !standby.GetUndeclared() && len(others) == 1 && others[0].GetResponds(),
			"the standby reports %v, and the master reports %v", standby, others)
	})
}

func (p protection) upgrade() procedure {
	upgrade := upgradeOf("upgrade-standby", p.install, p.upgradeHeading)
	upgrade.setup = append(upgrade.setup, p.archive, p.standby, p.backup.after(noteTime))
	upgrade.task[1].reached = inTurn(p.healthy, restoresEarlierCopies)
	upgrade.task = slices.Concat(upgrade.task, p.switches(2), []section{p.archiveDrill()})
	return upgrade
}

// upgradeWithOldStandby shows that a standby which has listed itself can switch sites afterwards.
func (p protection) upgradeWithOldStandby() procedure {
	upgrade := upgradeOf("upgrade-old-standby", p.install, p.upgradeHeading)
	upgrade.setup = append(upgrade.setup, p.archive, p.backup.after(addSelfListedStandby))
	upgrade.task[1].reached = p.healthy
	upgrade.task = slices.Concat([]section{declareStandby(p.healthy)}, upgrade.task, p.switches(2))
	return upgrade
}
