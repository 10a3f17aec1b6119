package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/grpc"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// retireFlags are the flags of retire.
type retireFlags struct {
	admin.RetireOptions

	yes, wait, undo bool
}

func (a *app) retireCommand() *cobra.Command {
	var f retireFlags
	cmd := &cobra.Command{
		Use:   "retire BROKER",
		Short: "Drain a broker group: stop sends, show its unconsumed messages, and say when it can be removed",
		Long: "Stop the sends to a broker group. Its topics become read-only, and no new topics are created there.\n" +
			"Producers that still have the old route lose no send, because that route stays valid for\n" +
			"routeGraceTime of config sync (45s). Consumers continue, and delayed messages and retries are still\n" +
			"delivered. Repeat the command, or give --wait, until the broker group can be removed. Then take it\n" +
			"out of all proxies, and stop its nodes.\n\n" +
			"The command also waits for dead letters that were not resent, for messages in topics that no consumer\n" +
			"group reads, and for connected broadcasting consumers. --force gives these messages up.\n\n" +
			"The message groups of a FIFO topic move to other queues, so the command waits until you have made\n" +
			"the topic read-only. --force changes the topic anyway, which can break the order.\n\n" +
			"With ACLs, the command needs a Super account. The broker group that keeps the accounts cannot be\n" +
			"removed until they are moved to another broker group. A broker group that is the witness of a pair\n" +
			"cannot be removed until that pair has another witness.\n\n" +
			"Exit code 0 means that the broker group can be removed or, with --undo, that it takes sends again.\n" +
			"Exit code 1 means not yet.",
		Example: "  tandemctl retire broker-b --addr 10.0.0.1:8081\n" +
			"  tandemctl retire broker-b --yes --wait\n" +
			"  tandemctl retire broker-b --undo",
		Args: oneName("broker group"),
		RunE: func(cmd *cobra.Command, args []string) error { return a.retire(cmd, &f, args[0]) },
	}
	fs := cmd.Flags()
	fs.BoolVar(&f.Force, "force", false,
		"give up dead letters and messages that no group reads; also change FIFO topics that have unconsumed "+
			"messages, which can break their order")
	fs.BoolVar(&f.DryRun, "dry-run", false, "only show what would change, and which messages are not consumed yet")
	fs.BoolVar(&f.wait, "wait", false,
		"wait until the retirement or its --undo is complete; give up after --timeout, if that is given")
	fs.BoolVar(&f.undo, "undo", false, "let the broker group take sends again")
	yesFlag(cmd, &f.yes)
	cmd.MarkFlagsMutuallyExclusive("dry-run", "wait")
	return cmd
}

func (a *app) retire(cmd *cobra.Command, f *retireFlags, name string) error {
	ctx := cmd.Context()
	a.everyGroup = true // the others take its sends
	return wrapUsage(a.withAPI(ctx, func(api *adminAPI) error {
		step, question := api.retire, "Stop the sends to "+name+"?"
		if f.undo {
			step, question = api.reinstate, "Let "+name+" take sends again?"
		}
		plan, err := step(ctx, name, admin.RetireOptions{Force: f.Force, DryRun: true})
		if errors.Is(err, admin.ErrNotRetiring) && !f.DryRun { // Only a real call waits for an unconfirmed --undo.
			return a.retireOnce(ctx, f, name, step)
		}
		if err != nil {
			return err
		}
		if !f.DryRun && !f.yes && (f.undo || plan.Began || f.Force && len(plan.Changed) > 0) {
			a.showRetirement(a.errOut, plan, f, true)
			if err := a.confirm(false, "%s", question); err != nil {
				return err
			}
		}
		once := func(a *app) error { return a.retireOnce(ctx, f, name, step) }
		if !f.wait {
			return once(a)
		}
		return a.waitFor(cmd, "nothing holds "+name+" up", time.Second, once)
	}))
}

// retirement is the result of one step, as the JSON output has it.
type retirement struct {
	admin.Retirement

	Omitted int32 `json:"omittedEntries,omitempty"`
}

// retireStep is one call. The command repeats it by itself, so that --wait outlasts a failover or a lost proxy.
type retireStep func(context.Context, string, admin.RetireOptions) (*retirement, error)

func (api *adminAPI) retire(ctx context.Context, name string, o admin.RetireOptions) (*retirement, error) {
	resp, err := onlyResponse(adminv1.NewClusterServiceClient(api).RetireBroker(ctx,
		&adminv1.RetireBrokerRequest{Broker: name, Force: o.Force, ValidateOnly: o.DryRun}))
	return retirementOf(name, resp), err
}

func (api *adminAPI) reinstate(ctx context.Context, name string, o admin.RetireOptions) (*retirement, error) {
	resp, err := onlyResponse(adminv1.NewClusterServiceClient(api).ReinstateBroker(ctx,
		&adminv1.ReinstateBrokerRequest{Broker: name, Force: o.Force, ValidateOnly: o.DryRun}))
	if resp.GetUnchanged() {
		return nil, admin.ErrNotRetiring
	}
	return retirementOf(name, &adminv1.RetireBrokerResponse{
		ChangedTopics: resp.GetChangedTopics(), HeldTopics: resp.GetHeldTopics(),
		OmittedEntries: resp.GetOmittedEntries(), GraceEndTime: resp.GetGraceEndTime(),
	}), err
}

// onlyResponse reads a stream that has one response to its end.
func onlyResponse[R any](stream grpc.ServerStreamingClient[R], err error) (*R, error) {
	if err != nil {
		return nil, err
	}
	resp, err := stream.Recv()
	if err != nil {
		return nil, err
	}
	if _, err := stream.Recv(); !errors.Is(err, io.EOF) {
		return resp, err
	}
	return resp, nil
}

func retirementOf(name string, resp *adminv1.RetireBrokerResponse) *retirement {
	waitingOf := func(backlogs []*adminv1.RetireBrokerResponse_Backlog) (all []admin.Waiting) {
		for _, b := range backlogs {
			all = append(all, admin.Waiting{Topic: b.GetTopic(), Group: b.GetConsumerGroup(), Messages: b.GetMessages()})
		}
		return all
	}
	r := admin.Retirement{
		Broker: name, Began: resp.GetBegan(), Changed: resp.GetChangedTopics(), Removable: resp.GetRemovable(),
		Waiting: waitingOf(resp.GetWaiting()), Unread: waitingOf(resp.GetUnread()),
		Delayed: resp.GetDelayedMessages(), Transactions: resp.GetOpenTransactions(),
		Home: resp.GetKeepsAccounts(), WitnessOf: resp.GetWitnessOf(), Archived: waitingOf(resp.GetArchived()),
	}
	for _, h := range resp.GetHeldTopics() {
		r.Held = append(r.Held, admin.HeldTopic{Topic: h.GetTopic(), Reason: h.GetMessage(), Remedy: h.GetRemedy()})
	}
	if end := resp.GetGraceEndTime(); end != nil {
		r.GraceEnd = end.AsTime()
	}
	return &retirement{r, resp.GetOmittedEntries()}
}

func (a *app) retireOnce(ctx context.Context, f *retireFlags, name string, step retireStep) error {
	r, err := step(ctx, name, f.RetireOptions)
	switch {
	case err != nil:
		return err
	case a.json():
		err = printJSON(a.out, r)
	default:
		a.showRetirement(a.out, r, f, f.DryRun)
	}
	if err == nil && !r.Removable && (!f.undo || len(r.Held) > 0) {
		return errReported
	}
	return err
}

func (a *app) showRetirement(w io.Writer, r *retirement, f *retireFlags, dry bool) {
	p, undo := a.page(w, time.Now()), f.undo
	if n := len(r.Changed); n > 0 {
		verb := map[[2]bool]string{
			{false, false}: "takes no more", {false, true}: "would take no more",
			{true, false}: "again takes", {true, true}: "would again take",
		}[[2]bool{undo, dry}]
		say(w, wrap("", fmt.Sprintf("%s %s sends for %s: %s", r.Broker, verb, human.Plural(n, "topic"),
			middle(strings.Join(r.Changed, ", "), 200)), p.width))
	}
	for _, h := range r.Held {
		p.reason("topic "+h.Topic+": "+h.Reason, withForceFlag(h.Remedy))
	}
	if r.Omitted > 0 {
		p.reason("note: the lists are too long, and lack "+human.Plural(int(r.Omitted), "more line"), "")
	}
	if undo {
		if len(r.Held) == 0 && !dry {
			say(w, r.Broker, "is no longer being retired")
		}
		return
	}
	if !r.GraceEnd.IsZero() {
		p.reason("producers that have the old route can still send to "+r.Broker+": it can be removed only after the "+
			"grace time, which ends at "+r.GraceEnd.Local().Format(time.TimeOnly), "")
	}
	p.waiting(r)
	p.unread(r, f.Force)
	if r.Home {
		p.reason(r.Broker+" is the home of the accounts: without it, no account or right can be changed",
			"move the accounts: run `tandemctl rights export FILE`, set rights.home to the config sync nodes of a "+
				"broker group that stays, restart all config sync nodes, and run `tandemctl rights import FILE`")
	}
	if len(r.WitnessOf) > 0 {
		p.reason(r.Broker+" is the witness of "+strings.Join(r.WitnessOf, ", ")+": without its witness, a pair does not "+
			"survive the loss of a node", "give each pair another ha.witness (witness, for brokers), one node at a time")
	}
	switch {
	case r.Removable:
		say(w, r.Broker, "can be removed: take it out of `storages` and `configsyncs` of all proxies, then stop its nodes")
	case f.wait && !dry:
		say(w, r.Broker, "cannot be removed yet")
	case !dry:
		say(w, r.Broker, "cannot be removed yet; repeat this command, or give --wait")
	}
}

// waiting shows what a broker group still holds.
func (p page) waiting(r *retirement) {
	var rows [][]string
	for _, w := range r.Waiting {
		rows = append(rows, []string{w.Topic, w.Group, itoa(w.Messages)})
	}
	if len(rows) > 0 {
		p.rows([]string{"TOPIC", "GROUP", "WAITING"}, rows...)
		say(p.w, wrap("    -> ", commands("let the groups consume them; to skip them, `tandemctl offset reset --broker "+
			r.Broker+" --group GROUP --topic TOPIC --to next`", p.ctl), p.width))
	}
	if r.Delayed+r.Transactions > 0 {
		sayf(p.w, "  waiting: %s, %s\n", human.Plural(int(r.Delayed), "delayed message"),
			human.Plural(int(r.Transactions), "open transaction"))
	}
	for i, w := range r.Archived {
		remedy := ""
		if i == len(r.Archived)-1 {
			remedy = "if consumers may need them again, keep " + r.Broker + " running until their retention has ended"
		}
		p.reason(fmt.Sprintf("note: unreadable when the group is removed: %s of %s that only its archive has",
			human.Plural(int(w.Messages), "message"), w.Topic), remedy)
	}
}

// unread shows the messages that only --force gives up.
func (p page) unread(r *retirement, force bool) {
	for _, w := range r.Unread {
		messages := human.Plural(int(w.Messages), "message")
		what, remedy := fmt.Sprintf("%s of %s that no group reads", messages, w.Topic), "start a consumer of the topic"
		if w.Group != "" {
			what = fmt.Sprintf("%s of %s that a broadcasting consumer of %s has yet to get", messages, w.Topic, w.Group)
			remedy = "let it catch up"
		} else if group, dead := strings.CutPrefix(w.Topic, rocketmq.DeadLetterPrefix); dead {
			what = fmt.Sprintf("%s of %s", human.Plural(int(w.Messages), "dead letter"), group)
			remedy = fmt.Sprintf("run `tandemctl dlq resend --broker %s --group %s --all`", r.Broker, group)
		}
		if force {
			p.reason("note: lost when the group is removed: "+what, "")
		} else {
			p.reason("waiting for "+what, remedy+", or give these messages up with --force")
		}
	}
}
