package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/human"
)

// changeTime is how long a change of the master may take unless --timeout says otherwise.
const changeTime = 30 * time.Second

// errNotConfirmed: the answer to a question was no.
var errNotConfirmed = errors.New("not confirmed, nothing was done; --yes answers yes")

// confirm asks on stderr and reads the answer.
func (a *app) confirm(yes bool, format string, args ...any) error {
	if yes {
		return nil
	}
	sayf(a.errOut, format+" [y/N] ", args...)
	line, err := bufio.NewReader(a.in).ReadString('\n')
	if err != nil && !errors.Is(err, io.EOF) {
		return fmt.Errorf("read the answer: %w", err)
	}
	if err != nil {
		say(a.errOut)
	}
	switch strings.ToLower(strings.TrimSpace(line)) {
	case "y", "yes":
		return nil
	}
	return errNotConfirmed
}

// oneNode is the check of the arguments of commands about one node.
func oneNode(cmd *cobra.Command, args []string) error {
	if len(args) != 1 {
		return usagef("%s takes the address of one node: %s 10.0.0.2:10911", cmd.CommandPath(), cmd.CommandPath())
	}
	return nil
}

// node calls f with a client of the node at addr, and with its admin.
func (a *app) node(ctx context.Context, addr string, f func(*client.Client, *client.Admin) error) error {
	return a.withStorages(ctx, []string{addr}, func(c *client.Client) error {
		admin, err := c.Admin("")
		if err != nil {
			return err
		}
		return f(c, admin)
	})
}

// changing bounds one order.
func (a *app) changing(cmd *cobra.Command) (context.Context, context.CancelFunc) {
	most := max(a.timeout, changeTime)
	if cmd.Flags().Changed("timeout") {
		most = a.timeout
	}
	return context.WithTimeout(cmd.Context(), most)
}

func (a *app) promoteCommand() *cobra.Command {
	var force, yes bool
	cmd := &cobra.Command{
		Use:   "promote NODE",
		Short: "Make a node the master of its broker group",
		Long: "Make a node the master of its broker group. It stays the master after a restart, whatever brokerRole\n" +
			"its configuration has. With automatic failover you need this command only to choose the master, or\n" +
			"when too few nodes are left to elect one.\n\n" +
			"While another master takes sends, this is a planned change. That master holds sends back until NODE\n" +
			"has its whole commit log, and then follows NODE as a slave. No message is lost.\n\n" +
			"Without such a master, NODE takes over when enough nodes of the broker group have answered and none\n" +
			"of them has a better commit log. Enough means all nodes, or all except as many as must confirm a\n" +
			"send (ha.required), counting only nodes that have all their confirmed messages. When the old master\n" +
			"returns, it follows NODE. Messages that only the old master had are truncated from its commit log\n" +
			"and kept, and `tandemctl rollback list` shows them.\n\n" +
			"--force promotes NODE with its own commit log, whichever nodes answer. Messages that only other\n" +
			"nodes have are truncated and kept there, and confirmed messages can be among them. Use it only when\n" +
			"the missing nodes will not return, and on the node with the highest epoch and offset in\n" +
			"`tandemctl status`. It also gives up changes of topics and consumer groups that only unreachable\n" +
			"config sync nodes have, even if NODE is the master already.\n\n" +
			"Exit code 1 with NOT_PROMOTED means that nothing has changed. With PROMOTION_HALF_WAY, sends are\n" +
			"refused and NODE keeps trying: fix what it reports, or cancel with `tandemctl demote NODE`.",
		Example: "  tandemctl promote 10.0.0.2:10911\n" +
			"  tandemctl promote 10.0.0.2:10911 --force --yes",
		Args: oneNode,
		RunE: func(cmd *cobra.Command, args []string) error { return a.promote(cmd, args[0], force, yes) },
	}
	cmd.Flags().BoolVar(&force, "force", false, "use the node's own log and whichever nodes respond: messages can be lost")
	yesFlag(cmd, &yes)
	return cmd
}

func (a *app) promote(cmd *cobra.Command, addr string, force, yes bool) error {
	return a.node(cmd.Context(), addr, func(_ *client.Client, admin *client.Admin) error {
		st, err := admin.Status(cmd.Context())
		if err != nil {
			return err
		}
		question := promoteQuestion(addr, st, force)
		if diagnosis.Writable(st) && force && st.GetConfigSync().GetBehind() {
			question = addr + " is the master already.\n" + behindWarning(st, force) + "Force it?"
		} else if diagnosis.Writable(st) {
			yes = true // it will say that there is nothing to do
		} else if yes {
			sayf(a.errOut, "%s", oneCopyWarning(st, force)+promoteWarning(st)+behindWarning(st, force))
		}
		if err := a.confirm(yes, "%s", question); err != nil {
			return err
		}
		ctx, cancel := a.changing(cmd)
		defer cancel()
		p, err := admin.Promote(ctx, force)
		if err != nil {
			return err
		}
		how := "no master had to hand over"
		switch {
		case p.GetAlreadyOpen() && force && st.GetConfigSync().GetBehind():
			return a.result(p, "%s is the master already; the changes that its tables lack are given up", addr)
		case p.GetAlreadyOpen():
			return a.result(p, "%s is the master already, epoch %d from offset %d",
				addr, p.GetEpoch(), p.GetStartOffset())
		case p.GetPlanned():
			how = "the old master has handed over, and will follow it"
		}
		return a.result(p, "%s is the master (%s), epoch %d from offset %d; %s",
			addr, client.RoleName(p.GetRole()), p.GetEpoch(), p.GetStartOffset(), how)
	})
}

// promoteQuestion says what is about to happen.
func promoteQuestion(addr string, s *client.NodeStatus, force bool) string {
	what := fmt.Sprintf("%s (%s/%d, %s) has the log up to %d.\n", addr, s.GetBrokerName(), s.GetNodeId(), client.RoleName(s.GetRole()),
		s.GetWatermarks().GetWrittenOffset())
	if u := s.GetUpstream(); u.GetAddress() != "" {
		what += fmt.Sprintf("It follows %s: %s, %s behind.\n", u.GetAddress(), human.LinkState(u.GetState()), human.Size(u.GetLagBytes()))
	}
	if !s.GetWhole() {
		what += "It may lack messages that it once had, as its machine went down or its folder is new.\n"
	}
	what += oneCopyWarning(s, force) + promoteWarning(s) + behindWarning(s, force)
	if diagnosis.GroupReason(s) == diagnosis.ReasonNoMaster {
		what += "The group is about to elect a master by itself (ha.failover): no promotion is needed.\n"
	}
	if force {
		return what + "By force it becomes master with this log and whichever nodes respond: what only others have is truncated there,\n" +
			"and messages that were answered PUT_OK can be lost. Force it?"
	}
	return what + "Make it the master?"
}

func (a *app) demoteCommand() *cobra.Command {
	var yes bool
	cmd := &cobra.Command{
		Use:   "demote NODE",
		Short: "Make a master a slave; with automatic failover another node takes over",
		Long: "Make a master a slave, also after a restart. The node refuses new sends and closes the links to its\n" +
			"slaves. Sends that still wait end as FLUSH_SLAVE_TIMEOUT. The command also cancels a promotion that\n" +
			"has stopped half-way.\n\n" +
			"With automatic failover, the master first hands over to a slave that is in sync. If no slave takes\n" +
			"over, the broker group elects a master, which can be NODE again. Without automatic failover, no node\n" +
			"takes sends until you promote one. To change the master without a pause, promote the new master\n" +
			"instead.",
		Example: "  tandemctl demote 10.0.0.1:10911",
		Args:    oneNode,
		RunE:    func(cmd *cobra.Command, args []string) error { return a.demote(cmd, args[0], yes) },
	}
	yesFlag(cmd, &yes)
	return cmd
}

func (a *app) demote(cmd *cobra.Command, addr string, yes bool) error {
	return a.node(cmd.Context(), addr, func(_ *client.Client, admin *client.Admin) error {
		st, err := admin.Status(cmd.Context())
		if err != nil {
			return err
		}
		if st.GetRole() == storagev1.Role_ROLE_SLAVE {
			yes = true
		}
		if err := a.confirm(yes, "%s", demoteQuestion(addr, st)); err != nil {
			return err
		}
		ctx, cancel := a.changing(cmd)
		defer cancel()
		d, err := admin.Demote(ctx)
		switch {
		case err != nil:
			return err
		case d.GetAlreadySlave():
			return a.result(d, "%s is a slave already, its log ends at %d", addr, d.GetEndOffset())
		}
		return a.result(d, "%s is a slave now, its log ends at %d; %s", addr, d.GetEndOffset(),
			a.hint(successorText(st, d.GetSuccessor())))
	})
}

// demoteQuestion says what is about to happen.
func demoteQuestion(addr string, s *client.NodeStatus) string {
	then := "no node takes over by itself"
	if f := s.GetFailover(); f.GetGroupReady() {
		then = "a slave takes over"
	} else if f != nil {
		then = "the group may be left without a master (" + f.GetGroupReason() + ")"
	}
	return fmt.Sprintf("%s (%s/%d, %s) will take no more sends, and %s. Demote it?", addr, s.GetBrokerName(),
		s.GetNodeId(), client.RoleName(s.GetRole()), then)
}

// successorText says who is master after a demotion, or how the group gets one.
func successorText(s *client.NodeStatus, successor string) string {
	switch {
	case successor != "":
		return successor + " has taken over"
	case s.GetFailover() != nil:
		return "no node has taken over yet: `tandemctl status -w` shows the election"
	}
	return "`tandemctl promote NODE` makes a node master"
}

// oneCopyWarning says what a forced promotion gives up in a pair whose master has confirmed alone, or may have.
func oneCopyWarning(s *client.NodeStatus, force bool) string {
	const givenUp = "Every message that the other node has confirmed beyond offset %d is given up. If that node comes\n" +
		"back, they are truncated from its log and kept (tandemctl rollback list). To lose none, start it instead.\n"
	end := s.GetWatermarks().GetWrittenOffset()
	switch {
	case !force:
		return ""
	case diagnosis.LeftOut(s):
		return fmt.Sprintf("The pair has one copy: the other node has gone on alone.\n"+givenUp, end)
	case s.GetFailover().GetWitness().GetReason() != "":
		return fmt.Sprintf("The witness cannot say whether the other node has gone on alone.\n"+givenUp, end) +
			"Without the witness's record, the new master takes sends only once a second node follows it, which may be empty.\n"
	}
	return ""
}

// promoteWarning is about a slave whose config sync node could not lead; "" where it could, or there is none.
func promoteWarning(s *client.NodeStatus) string {
	c := diagnosis.ConfigSyncOf(s)
	switch c.GetReason() {
	case "CONFIG_SYNC_DOWN", "CONFIG_SYNC_UNFIT", "TOPIC_TABLE_STALE":
	default:
		return ""
	}
	text := fmt.Sprintf("Its config sync node %s does not work (%s). While this node is master without it,\n"+
		"consumers wait or go on at a slave", c.GetAddress(), c.GetReason())
	if s.GetFailover() != nil && s.GetConfigSync() != nil {
		text += ", and after ha.configSyncTimeout it hands over again"
	}
	return text + ".\n"
}

// behindWarning is about a node whose config sync node lacks changes that a leader has had.
func behindWarning(s *client.NodeStatus, force bool) string {
	const lacks = "Its config sync node lacks changes of topics, groups or accounts. "
	switch {
	case !s.GetConfigSync().GetBehind():
		return ""
	case force:
		return lacks + "Those that only silent config sync nodes\nhave are given up for good.\n"
	}
	return lacks + "It leads only after a peer\nhas given it these changes.\n"
}
