package cli

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	defaultLedgerAddr = "127.0.0.1:20911"
	ledgerAddrVar     = "TANDEMCTL_LEDGER_ADDR"
)

func (a *app) ledgerCommand() *cobra.Command {
	cmd := a.parent(&cobra.Command{
		Use:   "ledger",
		Short: "Use and administer a ledger, a replicated log that is separate from topics and messages",
		Long: "A ledger is a log that a group of nodes replicates. The nodes elect a leader, which accepts appends.\n" +
			"An entry is committed when a majority of the nodes has it. Name all nodes with --addr, so that the\n" +
			"leader is found.\n\n" +
			"To try it out, run `tandemctl playground --ledger` and follow its output.",
		Example: "  tandemctl ledger append hello\n" +
			"  tandemctl ledger get --from first\n" +
			"  tandemctl ledger status -w",
	})
	cmd.PersistentPreRunE = func(cmd *cobra.Command, args []string) error {
		if err := cmd.Root().PersistentPreRunE(cmd, args); err != nil {
			return err
		}
		a.awaitNames(cmd.Context(), trimmed(a.ledgerAddr)...) // --timeout may have to cover the lookup of the leader.
		return nil
	}
	a.addrFlag(cmd, &a.ledgerAddr, "ledger's nodes", ledgerAddrVar, defaultLedgerAddr)
	cmd.AddCommand(a.ledgerAppendCommand(), a.ledgerGetCommand(), a.ledgerTailCommand(), a.ledgerStatusCommand(),
		a.ledgerTransferCommand(), a.ledgerBootstrapCommand(), a.ledgerPurgeCommand(),
		a.ledgerMemberCommand(), a.ledgerBenchCommand())
	return cmd
}

// withLedger calls f with a client of --addr.
func (a *app) withLedger(f func(*ledger.Client) error) error { return a.withLedgerAt(false, f) }

// withLedgerAt is withLedger; with fixed, reads go only to the nodes that --addr names.
func (a *app) withLedgerAt(fixed bool, f func(*ledger.Client) error) error {
	o := a.ledgerOptions(a.ledgerAddr...)
	o.FixedAddresses = fixed
	c, err := ledger.Dial(o)
	if err != nil {
		return wrapUsage(err)
	}
	defer func() { _ = c.Close() }() // nothing is lost by a failed goodbye
	return mark(f(c), ledgerAdvice)
}

func (a *app) ledgerOptions(addrs ...string) ledger.Options {
	return ledger.Options{
		Addresses: trimmed(addrs), TLS: a.tls, Credentials: a.credentials, Timeout: a.timeout, MaxMessage: int(a.maxMessage),
	}
}

// ledgerNeedsNodes is for a user who reaches only a proxy, which knows no ledger.
const ledgerNeedsNodes = "this command needs the nodes of the ledger; in containers, run it with " +
	"`docker compose -p tandem exec ledger0 tandemctl` or `kubectl exec -i RELEASE-ledger-0 -- tandemctl`"

// ledgerAdvice is what this command line can offer beyond the error's own remedy.
func ledgerAdvice(e *errdefs.Error) []string {
	switch e.Reason {
	case ledger.ErrUnreachable.Reason:
		if strings.Contains(e.Msg, "no answer from ") {
			return nil // something is there
		}
		return []string{
			"is a ledger running there? `tandemctl playground --ledger` starts a group",
			"name other addresses with --addr or " + ledgerAddrVar, ledgerNeedsNodes,
		}
	case ledger.ErrNoLeader.Reason:
		return []string{
			"`tandemctl ledger status` shows what each node knows; a majority of them must reach each other",
			"a brand-new group begins with `tandemctl ledger bootstrap`",
		}
	case ledger.ErrNotLeader.Reason:
		return []string{"name all nodes with --addr, separated by commas, so that the leader is found"}
	case ledger.ErrAppendUnknown.Reason:
		return []string{"look for it with `tandemctl ledger get --from -10` before appending it again"}
	case "TAKE_LEADERSHIP_FAILED", "NO_TARGET", "REFUSED":
		return []string{"`tandemctl ledger status` shows how far each follower is"}
	case ledger.ErrOutOfRange.Reason, ledger.ErrNotCommitted.Reason, "FLOOR_NOT_COMMITTED":
		return []string{"`tandemctl ledger status` shows the first and the committed index"}
	}
	if e.Class == errdefs.DeadlineExceeded || errors.Is(e, context.DeadlineExceeded) {
		return []string{"give it more time with --timeout; `tandemctl ledger status` shows what the group is busy with"}
	}
	return nil
}
