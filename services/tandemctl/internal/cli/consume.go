package cli

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/consumer"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/human"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// consumeFlags are the flags of consume.
type consumeFlags struct {
	readFlags
	o           consumer.SharedOptions
	reject      bool
	configNamed bool // --config-addr is given
}

func (a *app) consumeCommand() *cobra.Command {
	var f consumeFlags
	cmd := &cobra.Command{
		Use:   "consume --topic TOPIC --group GROUP",
		Short: "Print and acknowledge messages as a member of a consumer group",
		Long: "Join a consumer group until Ctrl-C. Its members share the messages: what is printed here, no other\n" +
			"member gets. To look at messages without taking them, use `tandemctl tail`.",
		Example: "  tandemctl consume --topic demo --group billing\n" +
			"  tandemctl consume --topic demo --group trial --reject --attempts 2\n" +
			"  tandemctl dlq list --group trial",
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			f.configNamed = cmd.Flags().Changed("config-addr")
			if cmd.Flags().Changed("from") { // only a group that asks for the first message gets the archive
				f.o.From = consumer.Oldest
			}
			return a.consume(cmd.Context(), &f)
		},
	}
	fs := cmd.Flags()
	fs.StringVarP(&f.o.Group, "group", "g", "", "consumer group (required)")
	f.registerOutput(cmd, "stop after this many messages; 0 means no limit", 0)
	fs.StringVar(&f.from, "from", "first",
		"`place` where a new consumer group begins: first (or earliest) for the oldest message, or next (or latest) "+
			"for new messages only; without this flag, it begins at the oldest message on the nodes' disks, "+
			"and skips the archive")
	fs.BoolVar(&f.o.Ordered, "ordered", false,
		"consume in order: the whole consumer group handles one message of each queue at a time")
	fs.BoolVar(&f.reject, "reject", false, "reject every message, to test retries and dead letters")
	fs.Int32Var(&f.o.MaxAttempts, "attempts", 0,
		"deliveries before a message becomes a dead letter; 0 uses the group's setting, -1 means no limit")
	fs.StringSliceVar(&a.configAddr, "config-addr", strings.Split(cmp.Or(a.env(configAddrVar), defaultConfigAddr), ","),
		"gRPC `addresses` of the config sync nodes (env "+configAddrVar+")")
	return cmd
}

func (a *app) consume(ctx context.Context, f *consumeFlags) error {
	switch {
	case f.o.Group == "":
		return usagef("--group is missing; `tandemctl tail` reads without a consumer group")
	case ownPlace(f.from) == "next":
		f.o.From = consumer.Last
	case ownPlace(f.from) != "first":
		return usagef("--from %q is neither first nor next; "+
			"`tandemctl offset reset` moves a consumer group to any other offset", f.from)
	}
	if err := f.check(); err != nil {
		return err
	}
	n, err := a.consumedGroup(ctx, f.configNamed)
	if err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	t := &tailer{a: a, f: &f.readFlags, printer: a.printer(&f.readFlags)}
	f.o.Topic, f.o.Filter, f.o.OnRetry = f.topic, f.filter, t.refused
	f.o.Concurrency = 1 // takes no message beyond --max
	f.o.Each = func(_ context.Context, m *consumer.Message) error {
		err := t.print(m)
		if out, ok := a.out.(*sink); ok && out.err != nil {
			err = out.err
		}
		if err != nil {
			end(err)
		}
		if f.reject || err != nil && !errors.Is(err, errEnough) {
			return errReported
		}
		return nil
	}
	return a.withCoordinator(n, t.warn, func(co *coordinator.Client) error {
		if _, err := co.Describe(ctx, f.o.Group); err != nil { // a wrong address is not waited for
			return mark(err, consumeAdvice)
		}
		member, err := consumer.NewShared(co, f.o)
		if err != nil {
			return wrapUsage(err)
		}
		if err := a.checkConsumingGroup(ctx, n, f.o.Group); err != nil {
			return err
		}
		err = t.runMember(ctx, member, n)
		if cause := context.Cause(ctx); !errors.Is(cause, errEnough) && !errors.Is(cause, context.Canceled) {
			err = cmp.Or(err, cause)
		}
		return err
	})
}

// runMember runs a member, and meanwhile watches the archive of its broker group.
func (t *tailer) runMember(ctx context.Context, member *consumer.Shared, n admin.Nodes) error {
	watching, stop := context.WithCancel(ctx)
	defer t.wg.Wait()
	defer stop()
	t.wg.Go(func() {
		_ = t.a.withNodes(watching, n, func(c *client.Client) error { // the member reports storages that fail
			t.watchArchive(watching, c)
			return nil
		})
	})
	return member.Run(ctx)
}

// consumedGroup returns the nodes that consume speaks to. Config sync nodes that the user has named win, except in a
// cluster: there they may be another broker group's.
func (a *app) consumedGroup(ctx context.Context, named bool) (n admin.Nodes, err error) {
	if named {
		a.target.also = trimmed(a.configAddr)
	}
	named = named || a.env(configAddrVar) != "" && a.context == ""
	err = a.withCluster(ctx, func(c *admin.Cluster) error {
		b, err := c.Broker("")
		if err != nil {
			return err
		}
		if n = b.Nodes; !c.Clustered() && (named || len(n.ConfigSyncs) == 0) {
			n.ConfigSyncs = a.configAddr
		}
		return nil
	})
	return n, err
}

// checkConsumingGroup refuses a lite group, and says that a group is not in the table. It adds no entry: one would
// admit the group at proxies that run without autoCreateSubscriptionGroup.
func (a *app) checkConsumingGroup(ctx context.Context, n admin.Nodes, group string) error {
	var g *config.Group
	err := a.withConfigAt(n.ConfigSyncs, func(c *config.Client) (err error) {
		g, err = c.Groups().Get(ctx, group)
		return err
	})
	if parent := rocketmq.LiteGroupOf(g.GetAttributes()).Parent; parent != "" {
		return wrapUsage(errdefs.Invalid("--group", "%s is a lite group, which only lite consumers can join", group).
			WithRemedy("name another group, or follow a lite topic: `tandemctl tail --topic %s --lite-topic NAME`", parent))
	}
	if errdefs.ClassOf(err) == errdefs.NotFound { // the receives report other failures
		sayf(a.errOut, "the group %s is not in the group table: it has the default settings, and keeps its offsets\n", group)
		a.advise("`tandemctl group create " + group + "` adds it")
	}
	return nil
}

// refused reports a failed call of a member. What lasts until someone acts is said once, with its remedy.
func (t *tailer) refused(err error, pause time.Duration) {
	if class := errdefs.ClassOf(err); class != errdefs.NotFound && class != errdefs.PermissionDenied {
		t.retrying(err, pause)
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if reason := errdefs.ReasonOf(err); reason != t.refusal {
		t.refusal = reason
		t.a.tell(err)
		say(t.a.errOut, "waiting for that; Ctrl-C stops")
	}
}

func (t *tailer) warn(err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.a.tell(err)
}

func consumeAdvice(e *errdefs.Error) []string {
	if e.Class == errdefs.InvalidArgument {
		return nil
	}
	return []string{"--config-addr or " + configAddrVar + " names the config sync nodes, --addr the storages"}
}

func (a *app) withCoordinator(n admin.Nodes, onError func(error), f func(*coordinator.Client) error) error {
	co, err := coordinator.Dial(coordinator.Options{
		Storage: a.options(n.Storages), Config: a.configOptions(n.ConfigSyncs...), OnError: onError,
	})
	if err != nil {
		return wrapUsage(err)
	}
	defer func() { _ = co.Close() }() // what is not reported comes again
	return f(co)
}

func (a *app) membersCommand() *cobra.Command {
	return &cobra.Command{
		Use:     "members GROUP",
		Short:   "Show the members of a consumer group, and their unacknowledged messages",
		Example: "  tandemctl group members billing",
		Args:    oneName("group"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.withAPI(cmd.Context(), func(api *adminAPI) error { return a.members(cmd.Context(), api, args[0]) })
		},
	}
}

func (a *app) members(ctx context.Context, api *adminAPI, group string) error {
	type report = adminv1.ListMembersResponse_Report
	resp, failed := mergedPages(ctx, api, adminv1.NewOffsetServiceClient(api).ListMembers,
		&adminv1.ListMembersRequest{Broker: a.broker, Group: group, IncludeReports: true})
	a.showWarnings(resp.GetWarnings())
	var reports []*report
	for _, part := range resp.GetReports() { // Each page has a part of each report.
		if i := slices.IndexFunc(reports, func(r *report) bool { return r.GetBroker() == part.GetBroker() }); i >= 0 {
			proto.Merge(reports[i], part)
		} else {
			reports = append(reports, part)
		}
	}
	l := a.clusterListing(api, a.out)
	for i, r := range reports {
		if a.json() {
			l.add(r.GetBroker(), r.GetState())
			continue
		}
		if i > 0 {
			say(a.out)
		}
		if api.Clustered() {
			sayf(a.out, "%s: ", r.GetBroker())
		}
		a.showMembers(r.GetState())
	}
	return l.end("", failed)
}

func (a *app) showMembers(d *coordinator.Description) {
	say(a.out, human.Plural(int(d.GetMemberCount()), "member"))
	var members, queues [][]string
	for _, m := range d.GetMembers() {
		var topics []string
		for _, s := range m.GetSubscriptions() {
			topics = append(topics, s.GetTopic()+" ("+preview([]byte(cmp.Or(s.GetFilter(), "*")), 0)+")")
		}
		members = append(members, []string{
			preview([]byte(m.GetClientId()), 0), orDash(m.GetAddress()), human.Duration(m.GetSilence().AsDuration()),
			itoa(m.GetInFlight()), orDash(strings.Join(topics, ", ")),
		})
	}
	for _, q := range d.GetQueues() {
		queues = append(queues, []string{
			q.GetTopic(), itoa(q.GetQueueId()), itoa(q.GetFloor()), itoa(max(q.GetEnd()-q.GetNext(), 0)),
			itoa(q.GetInFlight()), itoa(q.GetDue()), itoa(q.GetMaxAttempts()), orDash(q.GetLockedBy()),
		})
	}
	if len(members) > 0 {
		table(a.out, []string{"MEMBER", "ADDRESS", "SILENT", "HOLDS", "TOPICS"}, members)
	}
	if len(queues) > 0 {
		say(a.out)
		table(a.out, []string{"TOPIC", "QUEUE", "OFFSET", "NEW", "IN FLIGHT", "DUE AGAIN", "ATTEMPTS", "LOCKED BY"}, queues)
	}
	if len(members)+len(queues) == 0 {
		say(a.errOut, "this group is unknown, idle, or has only consumers that commit their own offsets")
		a.advise("check the name with `tandemctl group list` and `tandemctl offset lag`")
	}
	if d.GetMixed() {
		say(a.errOut, "! consumers that commit their own offsets are in this group too: both kinds get the same messages")
		a.advise("give each kind of consumer its own consumer group")
	}
}
