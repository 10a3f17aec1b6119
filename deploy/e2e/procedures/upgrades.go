package procedures

import (
	"context"
	"slices"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

const standbyUpgradeHeading, sharedRoutesHeading = "Upgrade a standby", "Turn on shared routes"

// upgradeOf upgrades what the last release has installed. Its routes are shared, so no send may fail.
func upgradeOf(name string, install section, headings ...string) procedure {
	return procedure{
		name: name, from: release8, setup: []section{install},
		task: []section{
			newSection(upgradePage, hasBackup("before-upgrade.tar"), "Upgrade"),
			newSection(upgradePage, install.reached, headings...),
		},
	}
}

// upgradeWithOldSettings upgrades brokers that still have local routes and a standby which they do not list. It plays
// the steps that version 0.5.0 makes necessary, without the time for building that release.
func upgradeWithOldSettings(install section) procedure {
	all := brokers(mainSite()...)
	all.standby = standbyHost
	install.reached = inTurn(install.reached, keepRoutesLocal, addStandbyOfRelease5, all.check)
	upgrade := upgradeOf("upgrade-old-settings", install, "Upgrade brokers")
	upgrade.form, upgrade.sendsMayFail = brokerForm, routesAreLocal
	upgrade.task[1].reached = all.check
	upgrade.task = append(upgrade.task,
		newSection(upgradePage, inTurn(all.check, knowsStandby), standbyUpgradeHeading),
		newSection(upgradePage, all.check, sharedRoutesHeading))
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

// upgradeFromRelease5 also demands the advice on routes, which only a log of such a release causes.
func upgradeFromRelease5(install section) procedure {
	advises := func(wanted bool) func(context.Context, *site) {
		return func(ctx context.Context, s *site) { s.demandRouteAdvice(ctx, wanted) }
	}
	upgrade := upgradeOf("upgrade5", install, "Upgrade brokers")
	upgrade.from, upgrade.sendsMayFail = release5, routesAreLocal
	upgrade.task = append(upgrade.task,
		newSection(upgradePage, inTurn(install.reached, advises(false)), sharedRoutesHeading).after(advises(true)))
	return upgrade
}

func (p protection) upgrade() procedure {
	upgrade := upgradeOf("upgrade-standby", p.install, p.upgradeHeading)
	upgrade.setup = append(upgrade.setup, p.archive, p.standby, p.backup.after(noteTime))
	// The backup names its archive, which the spare machine's broker is not given.
	upgrade.task[1].reached = inTurn(p.healthy, restoresEarlierCopies("--skip-older"))
	upgrade.task = slices.Concat(upgrade.task, p.switches(2), []section{p.archiveDrill()})
	return upgrade
}

func (p protection) upgradeFromRelease5() procedure {
	upgrade := upgradeOf("upgrade5-standby", p.install, p.upgradeHeading)
	upgrade.from, upgrade.sendsMayFail = release5, routesAreLocal
	upgrade.setup = append(upgrade.setup, p.archive, p.backup.after(inTurn(addStandbyOfRelease5, p.healthy, noteTime)))
	upgrade.task[1].reached = p.healthy
	upgrade.task = slices.Concat(upgrade.task,
		[]section{newSection(upgradePage, inTurn(p.healthy, restoresEarlierCopies("")), standbyUpgradeHeading)},
		p.switches(2), []section{p.archiveDrill()})
	return upgrade
}
