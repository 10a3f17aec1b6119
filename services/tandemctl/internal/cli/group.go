package cli

import (
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
)

func (a *app) groupCommand() *cobra.Command {
	cmd := a.configParent(&cobra.Command{
		Use:   "group",
		Short: "List, show, create, change and delete consumer groups",
		Long: "List, show, create, change and delete the settings of consumer groups. `tandemctl consume` and Tandem's\n" +
			"Go consumers work without creating their consumer group, so it may be missing here.\n" +
			"`tandemctl offset lag` shows every consumer group that has offsets.",
		Example: "  tandemctl group list\n" +
			"  tandemctl group create billing\n" +
			"  tandemctl group update billing --consume-enable=false",
	})
	var deletion admin.ChangeOptions
	k := entryCommands[*config.Group]{
		a: a, what: "group", about: groupObeys, of: groupsOf, flags: func() entryFlags[*config.Group] { return &groupFlags{} },
		header: []string{"GROUP", "CONSUMES", "BROADCAST", "ORDERLY", "RETRY QUEUES", "RETRIES", "TIMEOUT", "BROKER", "ATTRIBUTES"},
		row:    groupRow, remark: groupRemark,
		question: func(name string, _ *config.Group) string {
			if deletion.RemoveOffsets {
				return "Delete the group " + name + " with its offsets and retries?"
			}
			return "Delete the group " + name + "?"
		},
	}
	remove := k.remove("Remove a consumer group, but keep its offsets; no lag is reported until it is used again",
		&deletion)
	remove.Flags().BoolVar(&deletion.RemoveOffsets, "remove-offsets", false,
		"also remove its offsets and retries, so that it begins as a new consumer group")
	cmd.AddCommand(
		a.listsIdleGroups(k.list("  tandemctl group list --prefix bill\n  tandemctl group list --idle-for 30d")),
		k.get(), a.describeCommand(), a.membersCommand(),
		k.create("  tandemctl group create billing --consume-enable=false\n"+
			"  tandemctl group create sessions --lite-parent chat --lite-exclusive --orderly"),
		k.update("  tandemctl group update billing --consume-enable=false"),
		a.deletesIdleGroups(remove, &deletion),
	)
	return cmd
}

func groupRow(g *config.Group) []string {
	return []string{
		g.GetName(), yesNo(g.GetConsumeEnable()), yesNo(g.GetConsumeBroadcastEnable()), yesNo(g.GetConsumeMessageOrderly()),
		itoa(g.GetRetryQueues()), itoa(g.GetRetryMaxTimes()), itoa(g.GetConsumeTimeoutMinutes()) + "m", itoa(g.GetBrokerId()),
		attributeText(g.GetAttributes()),
	}
}

// groupRemark names the topics that a group may not read.
func groupRemark(g *config.Group) string {
	if len(g.GetForbiddenTopics()) == 0 {
		return ""
	}
	return fmt.Sprintf("%s is forbidden to read %q", g.GetName(), g.GetForbiddenTopics())
}

// groupFlags are the fields of a group.
type groupFlags struct {
	consume, fromMin, broadcast, notify, orderly bool
	retryQueues, retries, timeout, sysFlag       int32
	broker, slowBroker                           int64
	retryPolicy                                  string
	attributes, forbidden                        []string
	lite                                         liteGroupFlags
}

func (f *groupFlags) register(cmd *cobra.Command) {
	f.lite.register(cmd)
	fs := cmd.Flags()
	fs.BoolVar(&f.consume, "consume-enable", true, "allow the consumer group to receive messages")
	fs.StringSliceVar(&f.forbidden, "forbidden-topics", nil,
		"`topics` that the group's classic push consumers may not read, separated by commas; \"\" clears the list")
	fs.BoolVar(&f.fromMin, "from-min", true, "RocketMQ's consumeFromMinEnable; it has no effect in Tandem")
	fs.BoolVar(&f.broadcast, "broadcast", true, "RocketMQ's consumeBroadcastEnable; it has no effect in Tandem")
	fs.BoolVar(&f.notify, "notify", true, "RocketMQ's notifyConsumerIdsChangedEnable; it has no effect in Tandem")
	fs.BoolVar(&f.orderly, "orderly", false, "deliver the messages of each queue in order")
	fs.Int32Var(&f.retryQueues, "retry-queues", 1, "number of queues of the group's retry topic, 0 to 65535")
	fs.Int32Var(&f.retries, "retry-max-times", 16, "how often a failed message is retried; -1 means no limit")
	fs.Int32Var(&f.timeout, "consume-timeout", 15, "`minutes` that a consumer may take to handle a message")
	fs.Int32Var(&f.sysFlag, "sys-flag", 0, "`bits` of RocketMQ 5's groupSysFlag; they have no effect in Tandem")
	fs.Int64Var(&f.broker, "broker-id", 0,
		"`id` of the node to consume from (RocketMQ's brokerId); it has no effect in Tandem")
	fs.Int64Var(&f.slowBroker, "slow-broker-id", 1,
		"`id` of the node for slow consumers (RocketMQ's whichBrokerWhenConsumeSlowly); it has no effect in Tandem")
	fs.StringVar(&f.retryPolicy, "retry-policy", "", "RocketMQ 5's retry policy, a `JSON` object")
	fs.StringArrayVar(&f.attributes, "attribute", nil,
		"RocketMQ 5 attribute as `name=value`; may be repeated; an update removes all other attributes, "+
			"except a lite group's parent topic and mode")
}

const groupObeys = `Consumers get no messages while --consume-enable is false.

gRPC and POP consumers, and the sharing consumer of Tandem's Go client, also obey --orderly,
--retry-max-times, --consume-timeout and the attribute consume.from (earliest or latest). Through the
proxy they obey --retry-policy too, and push consumers keep a message for 3 hours if
--consume-timeout is shorter.

The flags --priority-factor and --lite-* set attributes, and keep the other attributes unless
--attribute is given. Even --attribute keeps a lite group's parent topic and its mode (exclusive or
wildcard). The mode changes only if the command names the mode or the parent topic.

Classic push consumers get no messages of --forbidden-topics. As in RocketMQ, other consumers still
get them. Classic consumers also use --retry-queues. All other settings have no effect, and are kept for
RocketMQ.`

func (f *groupFlags) entry(cmd *cobra.Command, name string) (g *config.Group, fields []string, err error) {
	g = &config.Group{Name: name}
	for _, field := range []struct {
		flag, name string
		set        func()
	}{
		{"consume-enable", "consume_enable", func() { g.ConsumeEnable = &f.consume }},
		{"forbidden-topics", "forbidden_topics", func() {
			g.ForbiddenTopics = slices.Compact(slices.Sorted(slices.Values(f.forbidden)))
		}},
		{"from-min", "consume_from_min_enable", func() { g.ConsumeFromMinEnable = &f.fromMin }},
		{"broadcast", "consume_broadcast_enable", func() { g.ConsumeBroadcastEnable = &f.broadcast }},
		{"notify", "notify_consumer_ids_changed_enable", func() { g.NotifyConsumerIdsChangedEnable = &f.notify }},
		{"orderly", "consume_message_orderly", func() { g.ConsumeMessageOrderly = f.orderly }},
		{"retry-queues", "retry_queues", func() { g.RetryQueues = &f.retryQueues }},
		{"retry-max-times", "retry_max_times", func() { g.RetryMaxTimes = &f.retries }},
		{"consume-timeout", "consume_timeout_minutes", func() { g.ConsumeTimeoutMinutes = &f.timeout }},
		{"sys-flag", "group_sys_flag", func() { g.GroupSysFlag = f.sysFlag }},
		{"broker-id", "broker_id", func() { g.BrokerId = f.broker }},
		{"slow-broker-id", "which_broker_when_consume_slowly", func() { g.WhichBrokerWhenConsumeSlowly = &f.slowBroker }},
		{"retry-policy", "retry_policy_json", func() { g.RetryPolicyJson = f.retryPolicy }},
	} {
		if cmd.Flags().Changed(field.flag) {
			field.set()
			fields = append(fields, field.name)
		}
	}
	attributes, err := pairs("attribute", f.attributes)
	if err != nil {
		return nil, nil, err
	}
	given, err := f.lite.addTo(cmd, attributes)
	if given || cmd.Flags().Changed("attribute") {
		g.Attributes, fields = attributes, append(fields, "attributes")
	}
	return g, fields, err
}
