package cli

import (
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/tandemctl/internal/operation"
)

// This file has the flags that stand for the attributes of lite topics and priorities.

const (
	liteTopicFlag = "lite-topic"
	expiryFlag    = "lite-expiry"
	parentFlag    = "lite-parent"
	exclusiveFlag = "lite-exclusive"
	wildcardFlag  = "lite-wildcard"
	quotaFlag     = "lite-quota"
	factorFlag    = "priority-factor"
)

// attributeOfFlag names the attribute that each such flag of a topic or a consumer group sets.
var attributeOfFlag = map[string]string{
	windowFlag: rocketmq.AttributeDedupWindow, typeFlag: rocketmq.AttributeType,
	expiryFlag: rocketmq.AttributeLiteExpiration, parentFlag: rocketmq.AttributeLiteParent,
	exclusiveFlag: rocketmq.AttributeLiteModel, wildcardFlag: rocketmq.AttributeLiteWildcard,
	quotaFlag: rocketmq.AttributeLiteQuota, factorFlag: rocketmq.AttributePriorityFactor,
	retentionFlag: rocketmq.AttributeReserveTime,
}

// setAttribute sets the attribute of a flag unless --attribute contradicts it. An empty value removes the attribute.
func setAttribute(all map[string]string, flag, value string) error {
	name := attributeOfFlag[flag]
	if other, both := all[name]; both && other != value {
		return usagef("--%s contradicts --attribute %s=%s: give one of them", flag, name, other)
	}
	if value != "" {
		all[name] = value
	}
	return nil
}

// flagError makes a usage error of an error about a field, and names the field's flag in its place.
func flagError(err error) error {
	if e := errdefs.As(err); e != nil && e.Class == errdefs.InvalidArgument {
		return wrapUsage(e.WithField("--" + strings.ReplaceAll(e.Field, "_", "-")))
	}
	return err
}

// liteQueue returns the light queue that --topic and --lite-topic name, or the topic if there is no --lite-topic.
func liteQueue(cmd *cobra.Command, topic, name string) (string, error) {
	switch {
	case !cmd.Flags().Changed(liteTopicFlag):
		return topic, nil
	case topic == "":
		return "", usagef("--%s needs --topic, which names its parent topic", liteTopicFlag)
	case !rocketmq.CanBeLiteParent(topic):
		return "", usagef("--topic %.127q cannot have lite topics; name a topic of the type LITE", topic)
	}
	return rocketmq.LiteQueue(topic, name), flagError(operation.CheckLiteTopic(name))
}

// addExpiry adds the attribute that --lite-expiry stands for.
func (f *topicFlags) addExpiry(cmd *cobra.Command, all map[string]string) error {
	minutes, err := operation.ParseLiteExpiry(expiryFlag, f.expiry)
	if err != nil {
		return flagError(err)
	}
	typeKnown := cmd.Name() == "create" || all[rocketmq.AttributeType] != ""
	if typeKnown && rocketmq.TopicType(all) != rocketmq.TypeLite {
		return usagef("--%s needs --%s LITE: only such a topic has lite topics", expiryFlag, typeFlag)
	}
	return setAttribute(all, expiryFlag, minutes)
}

// liteGroupFlags are the flags of a consumer group that stand for attributes.
type liteGroupFlags struct {
	parent              string
	exclusive, wildcard bool
	quota, factor       int32
}

func (f *liteGroupFlags) register(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.parent, parentFlag, "",
		"make it a lite group, whose members subscribe to lite topics of this `topic`; \"\" undoes that")
	fs.BoolVar(&f.exclusive, exclusiveFlag, false,
		"allow one subscriber for each lite topic, so that a new subscriber replaces the previous one")
	fs.BoolVar(&f.wildcard, wildcardFlag, false,
		"deliver all lite topics of the parent topic to the members, without subscriptions")
	fs.Int32Var(&f.quota, quotaFlag, rocketmq.DefaultLiteQuota,
		"`number` of lite topics that a member may subscribe to; -1 means no limit")
	fs.Int32Var(&f.factor, factorFlag, rocketmq.MaxPriorityFactor,
		"`percentage` of receive calls that take the highest priority first; the rest take all priorities in turn")
}

func (f *liteGroupFlags) check(cmd *cobra.Command, all map[string]string) error {
	needsParent := firstGiven(cmd, exclusiveFlag, wildcardFlag, quotaFlag)
	switch {
	case f.parent != "" && !rocketmq.CanBeLiteParent(f.parent):
		return usagef("--%s %.127q cannot have lite topics; name a topic of the type LITE", parentFlag, f.parent)
	case needsParent != "" && cmd.Name() == "create" && f.parent+all[rocketmq.AttributeLiteParent] == "":
		return usagef("--%s needs --%s TOPIC, which makes the group a lite group", needsParent, parentFlag)
	case strings.EqualFold(all[rocketmq.AttributeLiteWildcard], "false"):
		return usagef("%s=false would turn the wildcard on, as any value does in RocketMQ; use --%s=false",
			rocketmq.AttributeLiteWildcard, wildcardFlag)
	case f.exclusive && f.wildcard:
		return usagef("--%s and --%s exclude each other: members of a wildcard group subscribe to nothing",
			exclusiveFlag, wildcardFlag)
	case f.quota < 1 && f.quota != -1:
		return usagef("--%s %d is neither above 0 nor -1 for no limit", quotaFlag, f.quota)
	case f.factor < 0 || f.factor > rocketmq.MaxPriorityFactor:
		return usagef("--%s %d is not within 0 and %d", factorFlag, f.factor, rocketmq.MaxPriorityFactor)
	}
	return nil
}

// addTo adds the attributes of the flags that were given, and reports whether there were any.
func (f *liteGroupFlags) addTo(cmd *cobra.Command, all map[string]string) (given bool, _ error) {
	if err := f.check(cmd, all); err != nil {
		return false, err
	}
	model, wildcard := rocketmq.LiteShared, ""
	if f.exclusive {
		model = rocketmq.LiteExclusive
	}
	if f.wildcard {
		wildcard = "true"
	}
	for _, x := range [...]struct{ flag, value string }{
		{parentFlag, f.parent},
		{exclusiveFlag, model},
		{wildcardFlag, wildcard},
		{quotaFlag, strconv.Itoa(int(f.quota))},
		{factorFlag, strconv.Itoa(int(f.factor))},
	} {
		if !cmd.Flags().Changed(x.flag) {
			continue
		}
		if err := setAttribute(all, x.flag, x.value); err != nil {
			return false, err
		}
		given = true
	}
	return given, nil
}
