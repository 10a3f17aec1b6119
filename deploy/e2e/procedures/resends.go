package procedures

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// This file has the events and checks of messages that a change of the site has given up, and of restored logs.

// abandonedInvoice never reaches the standby, and leaves the disks of the main site before that returns.
const abandonedInvoice = "invoice-of-the-abandoned-epoch"

// The harness finds names and ids in the output of commands, as a reader does.
var (
	keptRange      = regexp.MustCompile(`:10911 +(\d+-\d+-\d+) `)
	abandonedEpoch = regexp.MustCompile(`--epoch ([0-9a-f]{16}) FOLDER`)
	archivedLog    = regexp.MustCompile(`broker-a +([0-9a-f]{16}) `)
	restoredLog    = regexp.MustCompile(`([0-9a-f]{16}): restored;`)
	pinningLog     = regexp.MustCompile(`by the restored log ([0-9a-f]{16})`)
)

func foundOnce(pattern *regexp.Regexp, text string) string {
	all := found(pattern, text)
	must.Hold(len(all) == 1, "%v has %d matches in\n%s", pattern, len(all), text)
	return all[0]
}

func (s *site) listArchive(ctx context.Context) string {
	return must.Get(s.tandemctl(ctx, "archive list --archive "+s.host(spareHost).file(archiveFolder)))
}

// sendInVain sends an invoice to a master that the other site does not copy.
func (s *site) sendInVain(ctx context.Context, master string) {
	s.truncated.host, s.truncated.invoice = master, fmt.Sprintf("invoice-%d-at-%s", len(s.invoices), master)
	must.Get(s.tandemctl(ctx, "put --topic invoices "+s.truncated.invoice+" --addr "+master+":10911"))
}

func noteKeptRange(ctx context.Context, s *site) {
	node := s.truncated.host + ":10911"
	s.export("NODE="+node, "NAME="+foundOnce(keptRange, s.succeed(ctx, "rollback list --addr "+node)))
}

// hasReplayedOnce demands the truncated invoice, and that a second replay adds nothing.
func hasReplayedOnce(ctx context.Context, s *site) {
	s.invoices = append(s.invoices, s.truncated.invoice)
	hasInvoices(ctx, s)
	output := s.host(workstation).shell(ctx, `tandemctl rollback replay "$NODE" "$NAME" --yes`, 0)
	must.Hold(strings.Contains(output, " 0 put again"), "the second replay says: %s", output)
	hasInvoices(ctx, s)
}

// outrunDisksAtMainSite lets the old master go on for longer than its disk keeps messages.
func outrunDisksAtMainSite(ctx context.Context, s *site) {
	s.exportTime("SINCE")
	must.Get(s.tandemctl(ctx, "put --topic invoices "+abandonedInvoice))
	s.outrunDisks(ctx)
	s.exportTime("UNTIL")
}

func noteAbandonedEpoch(ctx context.Context, s *site) {
	kept := s.succeed(ctx, "rollback list --addr "+s.truncated.host+":10911")
	must.Hold(strings.Contains(kept, "had already left the disk"), "the kept range seems complete:\n%s", kept)
	s.export("EPOCH=" + foundOnce(abandonedEpoch, s.listArchive(ctx)))
}

// hasAbandonedInvoice also stops the spare broker, which must have left nothing but a pin in the archive.
func hasAbandonedInvoice(ctx context.Context, s *site) {
	s.invoices = append(s.invoices, abandonedInvoice)
	hasInvoices(ctx, s)
	s.eventually(ctx, "the pin of the spare broker", func(ctx context.Context) {
		s.export("LOG=" + foundOnce(pinningLog, s.listArchive(ctx)))
	})
	s.host(spareHost).shell(ctx, "kill -KILL $LAST_JOB", 0)
	awaitArchive(ctx, s)
	hasOneHistory(ctx, s)
}

// noteLogs finds the first log and the present one, and demands that a restore can choose the present one.
func noteLogs(ctx context.Context, s *site) {
	awaitArchive(ctx, s)
	list := s.listArchive(ctx)
	first := slices.DeleteFunc(found(archivedLog, list), func(id string) bool {
		return slices.Contains(found(restoredLog, list), id)
	})
	present := foundOnce(regexp.MustCompile(`([0-9a-f]{16}) +`+s.epochOf(ctx, s.master(ctx))), list)
	must.Hold(len(first) == 1, "not exactly one log is the first:\n%s", list)
	s.export("OLD_LOG=" + first[0])
	s.demandFailure(ctx, `restore --archive "$URL" present`, "--log")
	s.host(spareHost).shell(ctx, `tandemctl restore --archive "$URL" --log `+present+` --skip-older present
		broker -set storePathRootDir=present >present.log 2>&1 &`, 0)
	spareHasNewerInvoices(ctx, s)
	s.demandBilling(ctx, s.addresses(), s.invoices[1:archivedInvoices]) // This is the last chance to read them.
}

func hasNoPin(ctx context.Context, s *site) {
	list := s.listArchive(ctx)
	must.Hold(!pinningLog.MatchString(list), "a pin is left:\n%s", list)
	hasInvoices(ctx, s)
}
