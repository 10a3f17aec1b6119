package procedures

import (
	"cmp"
	"context"
	"os"
	"path"
	"path/filepath"
	"slices"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// procedure is one of an operator's tasks.
type procedure struct {
	name string
	// setup leads to the state in which the task begins. Other procedures put its sections to the test.
	setup, task []section
	// from is the earlier release that the setup installs by its own install guide, if it is set.
	from string
	// to is the earlier release that the task goes back to, if it is set.
	to       string
	isLedger bool
	// isIdle says that no applications run. Their account of messages covers only one broker group.
	isIdle bool
	// form is set if the pages cover both forms. Such a procedure also has a machine for a standby.
	form string
	// sendsMayFail gives the reason why applications may see errors. Without one, no send may fail.
	sendsMayFail string
}

// section is a part of a page that is followed in one terminal on each machine.
type section struct {
	page     string // below deploy/docs
	headings []string
	// manual is the folder of the pages, if they are not this release's.
	manual string
	// release is set if the section is followed with the files of another release than the rest of the task.
	release string
	// renumbered repeats a ledger's example for later members: with 1, n1 takes the place of n0, and so on.
	renumbered int
	// isSwitch says that the section is a planned switch of sites, whose pause is measured.
	isSwitch bool
	// isPair says that a page for any broker group is followed for a pair with a witness.
	isPair bool
	// event happens before the section, if it is set. reached checks the state after the section.
	event, reached func(context.Context, *site)
	// midway happens before the first block that begins with the command midwayAt, if it is set.
	midway   func(context.Context, *site)
	midwayAt string
}

func newSection(page string, reached func(context.Context, *site), headings ...string) section {
	return section{page: page, headings: headings, reached: reached}
}

func (s section) after(event func(context.Context, *site)) section {
	s.event = event
	return s
}

func (s section) beforeCommand(command string, event func(context.Context, *site)) section {
	s.midwayAt, s.midway = command, event
	return s
}

// instructions reads the section from its page.
func (s section) instructions(form string) []instruction {
	text := renumber(string(must.Get(os.ReadFile(filepath.Join(cmp.Or(s.manual, docs), s.page)))), s.renumbered)
	return inForm(inLayout(must.Get(readInstructions(path.Base(s.page), text, s.headings)), s.isPair), form)
}

// steps returns each step of the task once.
func (p procedure) steps() (steps []step) {
	for _, s := range p.task {
		if s.renumbered == 0 {
			for _, in := range s.instructions(p.form) {
				steps = append(steps, in.steps...)
			}
		}
	}
	return steps
}

const (
	docs        = "deploy/docs"
	upgradePage = "UPGRADE.md"

	routesAreLocal = "each proxy names itself in routes"
	masterCrashes  = "the master crashes"
)

func allProcedures() []procedure {
	return slices.Concat(
		disasterProcedures(), serviceProcedures(), brokerProcedures(), pairProcedures(), ledgerProcedures())
}

func brokerProcedures() []procedure {
	const changePage, recoverPage = "guides/change-cluster.md", "guides/recover.md"
	three, four := brokers("mq-0", "mq-1", "mq-2").check, brokers("mq-0", "mq-1", "mq-2", "mq-3").check
	install := newSection("guides/install.md", three, "Install the brokers")
	add := newSection(changePage, four, "Add a node")
	return []procedure{
		upgradeWithOldSettings(install),
		upgradeWithOpenStandby("upgrade-open-standby", install),
		upgradeOfOpen("upgrade", install, "Upgrade brokers"),
		{name: "install", task: []section{install}},
		{name: "add-node", setup: []section{install}, task: []section{add}},
		{name: "remove-node", setup: []section{install, add}, task: []section{
			newSection(changePage, three, "Remove a node").after(promote("mq-3")),
		}},
		{name: "replace-node", sendsMayFail: masterCrashes, setup: []section{install}, task: []section{
			newSection(changePage, three, "Replace a machine or a disk").after(loseMaster),
		}},
		{name: "replace-two-nodes", sendsMayFail: masterCrashes, setup: []section{install}, task: []section{
			newSection(recoverPage, three, "Replace both nodes").after(loseTwoNodes),
		}},
		{name: "force-last-node", sendsMayFail: masterCrashes, setup: []section{install}, task: []section{
			newSection(recoverPage, sendsWork, "Go on with fewer machines").after(loseTwoNodes),
			newSection(recoverPage, three, "Return to three nodes"),
		}},
	}
}

func pairProcedures() []procedure {
	const page = "guides/install-pair.md"
	pair := brokers("mq-0", "mq-1")
	pair.witness = "mq-2"
	install := newSection(page, pair.check,
		"2. Write the configuration", "3. Start the witness", "4. Start the two nodes", "5. Check the pair")
	drill := newSection(page, pair.check, "6. Test a failover")
	return []procedure{
		{name: "install-pair", sendsMayFail: masterCrashes, task: []section{install, drill}},
		upgradeOfOpen("upgrade-pair", install, "Upgrade brokers", "Upgrade a witness"),
		rollBackPair(install),
	}
}

func serviceProcedures() []procedure {
	const page = "guides/install-services.md"
	three, four := services("mq-0", "mq-1", "mq-2").check, services("mq-0", "mq-1", "mq-2", "mq-3").check
	install, add := newSection(page, three, "Install the services"), newSection(page, four, "Add a node")
	return []procedure{
		{name: "remove-services", setup: []section{install, add}, task: []section{
			newSection(page, three, "Remove a node").after(promote("mq-3")),
		}},
		{name: "add-services", setup: []section{install}, task: []section{add}},
		{name: "install-services", task: []section{install}},
		upgradeOfOpen("upgrade-services", install, "Upgrade separate services"),
	}
}

// ledgerHosts are enough machines to replace all three founders.
func ledgerHosts() []string { return []string{"node0", "node1", "node2", "node3", "node4", "node5"} }

func ledgerProcedures() []procedure {
	const page = "guides/ledger.md"
	install := newSection(page, members(ledgerHosts()[:3]...).check, "Start a ledger")
	var changes []section
	for i := range 3 {
		changes = append(changes, newSection(page, members(ledgerHosts()[i+1:i+4]...).check, "Change the members"))
		changes[i].renumbered = i
	}
	return []procedure{
		{name: "install-ledger", isLedger: true, task: []section{install}},
		{name: "change-ledger", isLedger: true, setup: []section{install}, task: changes},
		{
			name: "upgrade-ledger", isLedger: true, from: lastRelease, setup: []section{install},
			task: append(inTwoRounds(newSection(upgradePage, install.reached, "Upgrade a ledger")), changes[0]),
		},
		rollBackLedger(install),
		{name: "recover-ledger", isLedger: true, setup: []section{install, changes[0]}, task: []section{
			newSection(page, changes[0].reached, "Recover from the loss of a majority").after(loseLedgerMajority),
		}},
	}
}
