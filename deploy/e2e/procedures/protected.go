package procedures

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

// The operator is a Super account. Every command logs in, so each of them also shows that the accounts have lasted.
const (
	operatorAccount, applicationAccount, accountSecret = "alice", "shop", "the-secret-of-this-run"

	enforcedRights = "rights: {mode: enforce, allowPlainText: true, keyFile: " + keyFile + "}"

	// archivedInvoices is the number of invoices that only the archive has.
	archivedInvoices = 2
	readInvoices     = "get --topic invoices --raw --max 1000"
)

// protectedState is what the harness remembers of a broker group with ACLs, an archive, a standby and a backup.
type protectedState struct {
	// login has the variables with the operator's account, once ACLs are on.
	login []string
	// invoices are all messages of that topic. The consumer group billing has read only the first, and the second is
	// only in the archive. backedUp is how many had been sent before the backup.
	invoices []string
	backedUp int
	// passedInvoice is the invoice that the reset after a lifted fence must bring again.
	passedInvoice string
	// hasGivenUp says that the operator has given up the messages that only the archive had.
	hasGivenUp bool
	// objects are the files of the archive before a drill.
	objects []string
	// truncated is the last invoice that a master has confirmed while the other site did not copy it.
	truncated struct{ invoice, host string }
	// switchPauses has the longest time without a confirmed send in each planned switch.
	switchPauses []time.Duration
}

// export gives all later terminals variables that a page leaves to its reader.
func (s *site) export(variables ...string) {
	for _, h := range s.hosts {
		h.variables = append(h.variables, variables...)
	}
}

// secure turns ACLs on in a new broker group. It also limits the logs to three files, so that old messages leave.
func secure(ctx context.Context, s *site) {
	first, units := s.host("mq-0"), s.started()
	if s.release == lastRelease { // Its install guides make no key.
		first.shell(ctx, "tandemctl rights keygen "+keyFile, 0)
	}
	for _, u := range slices.Backward(units) {
		u.kill()
		must.Do(os.WriteFile(u.host.file(keyFile), []byte(first.read(keyFile)), 0o600))
		u.host.shell(ctx, "chown tandem "+keyFile, 0)
		u.host.edit(u.configFile(), enforcedRights)
		switch u.configFile() {
		case brokerFile:
			u.host.edit(brokerFile, "storage: {maxLogSize: 24MiB}")
		case storageFile:
			u.host.edit(storageFile, "maxLogSize: 24MiB")
		}
	}
	for _, u := range units {
		u.start(ctx, 0)
	}
	s.export("TANDEMCTL_ADDR="+strings.Join(withPort(mainSite(), "10911"), ","), "URL="+archiveFolder)
	create := "echo " + accountSecret + " >secret; tandemctl account create --secret-file secret --key-file " + keyFile
	s.eventually(ctx, "the first account", func(ctx context.Context) {
		first.shell(ctx, create+" --super "+operatorAccount, 0)
	})
	first.shell(ctx, create+" "+applicationAccount, 0)
	s.login = []string{"TANDEMCTL_ACCOUNT=" + operatorAccount, "TANDEMCTL_SECRET=" + accountSecret}
	s.export(s.login...)
	s.succeed(ctx, "rights grant "+applicationAccount+" --action Pub,Sub --resource Topic:*,Group:*")
}

// succeed repeats a command of the harness until it works, so the command must do no harm if it runs twice.
func (s *site) succeed(ctx context.Context, line string) (output string) {
	s.eventually(ctx, "tandemctl "+line, func(ctx context.Context) { output = must.Get(s.tandemctl(ctx, line)) })
	return output
}

// demandFailure demands that a command fails, and names this cause.
func (s *site) demandFailure(ctx context.Context, line, cause string) {
	output := s.host(spareHost).shell(ctx, "if tandemctl "+line+"; then exit 1; fi", 0)
	must.Hold(strings.Contains(output, cause), "tandemctl %s does not name %s:\n%s", line, cause, output)
}

func (s *site) awaitFailure(ctx context.Context, line, cause string) {
	s.eventually(ctx, cause, func(ctx context.Context) { s.demandFailure(ctx, line, cause) })
}

// dial returns a client of the storages on some machines, which the caller closes.
func (s *site) dial(ctx context.Context, hosts ...string) *client.Client {
	options := client.Options{Addresses: withPort(hosts, "10911")}
	if s.login != nil {
		options.Credentials = authz.Account(operatorAccount, accountSecret)
	}
	return must.Get(client.Dial(ctx, options))
}

func (s *site) statusOf(ctx context.Context, host string) *client.NodeStatus {
	c := s.dial(ctx, host)
	defer c.Close() //nolint:errcheck // only read
	return must.Get(must.Get(c.Admin(host + ":10911")).Status(ctx))
}

func isWell(ctx context.Context, s *site) { s.succeed(ctx, "status") }

func beginInvoices(ctx context.Context, s *site) {
	must.Get(s.tandemctl(ctx, "topic create invoices --queues 1"))
	must.Get(s.tandemctl(ctx, "topic create filler --queues 1"))
	must.Get(s.tandemctl(ctx, "topic create probes --queues 1"))
	must.Get(s.tandemctl(ctx, "group create billing"))
	s.sendInvoice(ctx)
	s.demandBilling(ctx, s.addresses(), s.invoices)
	s.sendInvoice(ctx)
}

func (s *site) sendInvoice(ctx context.Context) {
	s.invoices = append(s.invoices, fmt.Sprint("invoice-", len(s.invoices)))
	must.Get(s.tandemctl(ctx, "put --topic invoices "+s.lastInvoice()))
}

func (s *site) lastInvoice() string { return s.invoices[len(s.invoices)-1] }

// hasInvoices demands exactly the invoices that were sent, and sends another.
func hasInvoices(ctx context.Context, s *site) {
	s.eventually(ctx, "all invoices", func(ctx context.Context) {
		demandInvoices(must.Get(s.tandemctl(ctx, readInvoices)), s.invoices)
	})
	s.sendInvoice(ctx)
}

// demandBilling lets the consumer group billing go on at some addresses, where it must get these invoices next.
func (s *site) demandBilling(ctx context.Context, addresses string, wanted []string) {
	s.demandConsumed(ctx, "--group billing", addresses, wanted)
}

func (s *site) demandConsumed(ctx context.Context, flags, addresses string, wanted []string) {
	ctx, cancel := context.WithTimeout(ctx, s.limit.Patience)
	defer cancel()
	line := fmt.Sprintf("consume --topic invoices %s --raw --max %d --addr %s", flags, len(wanted), addresses)
	demandInvoices(must.Get(s.tandemctl(ctx, line+" --ordered --broker broker-a")), wanted)
}

func demandInvoices(output string, wanted []string) {
	isOther := func(word string) bool { return !strings.HasPrefix(word, "invoice-") }
	got := slices.DeleteFunc(strings.Fields(output), isOther)
	must.Hold(slices.Equal(got, wanted), "the invoices are not %v:\n%s", wanted, output)
}
