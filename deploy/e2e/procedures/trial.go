package procedures

import (
	"cmp"
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/wait"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/machines"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

const (
	// The folders of the unpacked releases have these names.
	thisRelease, lastRelease = "this", rig.LastRelease

	// patience covers a classic client that needs two new routes. A trial without a needed step often fails by a
	// command that never ends, so such trials have less.
	patience, patienceWithOmissions = 2 * time.Minute, 20 * time.Second
)

// greeting is the message or entry with which each install guide ends. It must outlast every procedure.
const greeting = "hello"

// trial is one play of a procedure. The harness passes it as JSON to an isolated copy of itself.
type trial struct {
	Procedure string
	// Omit is the place of the step that is left out, if any.
	Omit             string
	Releases, Dir    string
	Patience         time.Duration
	WithApplications bool
	// Clients are the commands that start RocketMQ's clients in the folder ClientsDir.
	Clients    map[string][]string
	ClientsDir string
}

// outcome is how a trial has ended.
type outcome struct {
	Failure    string
	HasOmitted bool
	Figures    string
}

func procedureNamed(name string) procedure {
	all := allProcedures()
	return all[slices.IndexFunc(all, func(p procedure) bool { return p.name == name })]
}

// play runs in the isolated process. It stops nothing, because all programs end with that process.
func (t trial) play(ctx context.Context) (o outcome) {
	syscall.Umask(0o022) // as root has it, so that the user tandem can read what the operator writes
	p := procedureNamed(t.Procedure)
	s := &site{trial: t, target: thisRelease, limit: wait.Limit{Patience: t.Patience, Pause: 200 * time.Millisecond}}
	s.form = p.form
	err := must.Try(func() {
		switch rest := s.setUp(ctx, p); {
		case !t.WithApplications || p.isIdle:
			s.playSections(ctx, rest...)
		case p.isLedger:
			s.playUnderLedgerLoad(ctx, rest)
			o.Figures = "no append has failed"
		default:
			o.Figures = s.playUnderClients(ctx, rest, p.sendsMayFail)
		}
		if s.target == thisRelease {
			s.demandClosed(ctx)
		}
		s.demandOldMessages(ctx, p)
		if n := len(s.switchPauses); n > 0 {
			o.Figures += fmt.Sprintf("; %d switches, at most %.2f s without a writable master",
				n, slices.Max(s.switchPauses).Seconds())
			o.Figures = strings.TrimPrefix(o.Figures, "; ")
		}
	})
	if o.HasOmitted = s.hasOmitted; err != nil {
		o.Failure = fmt.Sprint(err)
		if len(s.nodes()) > 0 {
			status, _ := s.tandemctl(ctx, "status --addr "+strings.Join(withPort(s.nodes(), "10911"), ","))
			say("the status after the failure:\n%s", status)
		}
	}
	return o
}

// demandOldMessages demands that the messages from before the procedure have lasted.
func (s *site) demandOldMessages(ctx context.Context, p procedure) {
	if s.hasGivenUp {
		s.demandBilling(ctx, s.addresses(), s.invoices[archivedInvoices:])
		return
	}
	read := "get --topic orders --raw"
	if p.isLedger {
		read = "ledger get --from first --raw"
	}
	must.Hold(strings.Contains(must.Get(s.tandemctl(ctx, read)), greeting), "the install guide's message is gone")
	if len(s.invoices) > 0 {
		s.demandBilling(ctx, s.addresses(), s.invoices[1:])
	}
}

// setUp makes the machines, and follows the pages until applications can start. It returns the remaining sections.
func (s *site) setUp(ctx context.Context, p procedure) []section {
	network := must.Get(machines.NewNetwork(ctx, s.Dir))
	names := []string{"mq-0", "mq-1", "mq-2", "mq-3"}
	if p.isLedger {
		names = ledgerHosts()
	} else if p.form != "" {
		names = append(names, standbyHost, secondStandbyHost)
	}
	for _, name := range append(names, workstation) {
		s.hosts = append(s.hosts, newHost(ctx, network, name, s.Dir, s.Releases))
	}
	s.host(workstation).shell(ctx, "ln -s ~/bin/tandemctl /usr/local/bin/", 0)
	if p.form != "" {
		s.host(spareHost).shell(ctx, "ln -s ~/bin/{broker,tandemctl} /usr/local/bin/", 0)
		for _, name := range append(mainSite(), standbyHost) { // A mount point can be neither moved nor removed.
			s.host(name).shell(ctx, "mkdir /var/lib/tandem; mount -n --bind /var/lib/tandem /var/lib/tandem", 0)
		}
	}
	if len(p.setup) == 0 {
		s.playSections(ctx, p.task[0])
		return p.task[1:]
	}
	s.target = cmp.Or(p.from, thisRelease)
	// No step of the setup is left out, so a shorter patience would only fail it on a busy machine.
	s.limit.Patience = patience
	if p.from != "" {
		p.setup[0].manual = filepath.Join(s.Releases, p.from, docs)
	}
	s.playSections(ctx, p.setup...)
	s.target, s.limit.Patience = cmp.Or(p.to, thisRelease), s.Patience
	return p.task
}

func (s *site) playSections(ctx context.Context, sections ...section) {
	for _, section := range sections {
		s.release = cmp.Or(section.release, s.target)
		for _, h := range s.hosts {
			h.unpack(ctx, s.release)
		}
		if section.event != nil {
			section.event(ctx, s)
		}
		if section.isSwitch {
			s.timeSwitch(ctx, func() { s.followSection(ctx, section) })
		} else {
			s.followSection(ctx, section)
		}
		section.reached(ctx, s)
	}
}

func (s *site) followSection(ctx context.Context, section section) {
	s.printed = ""
	midway := section.midway
	for _, in := range section.instructions(s.form) {
		if midway != nil && strings.HasPrefix(in.steps[0].text, section.midwayAt) {
			midway(ctx, s)
			midway = nil
		}
		s.follow(ctx, in)
	}
	must.Hold(midway == nil, "no block under %q begins with %q", section.headings, section.midwayAt)
}

// playUnderLedgerLoad plays sections under one client, which is given only the addresses of the present members.
func (s *site) playUnderLedgerLoad(ctx context.Context, sections []section) {
	client := must.Get(ledger.Dial(ledger.Options{Addresses: withPort(s.running(ledgerUnit), "20911")}))
	load := rig.LedgerLoad{
		Client: client, Await: s.limit.Until, PerStep: 50, Pause: 20 * time.Millisecond, Foreign: greeting,
	}
	if slices.ContainsFunc(sections, func(s section) bool { return s.event != nil }) {
		// A ledger without a majority takes no appends, so the client works before the loss and after the recovery.
		load.During(ctx, 0, nil)
		s.playSections(ctx, sections...)
		sections = nil
	}
	load.During(ctx, len(sections), func(ctx context.Context, i int) { s.playSections(ctx, sections[i]) })
}
