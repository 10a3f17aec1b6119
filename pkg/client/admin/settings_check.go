package admin

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// CheckSettings refuses attributes that contradict each other, or that would not do what they say. It calls no node;
// the nodes check the other values. isNew says that the entry is to be created; otherwise it has only what changes.
// The error's field is, for example, group.attributes.lite.bind.topic.
func CheckSettings[E Entry](e E, isNew bool) error {
	fault := faultOfGroup
	if _, ok := any(e).(*config.Topic); ok {
		fault = faultOfTopic
	}
	if attribute, text := fault(attributesOf(e), isNew); attribute != "" {
		return errdefs.Invalid(requestField(e, AttributePath+attribute), "%s", text)
	}
	return nil
}

// faultOfTopic returns the first attribute that is wrong, and a text that follows its name.
func faultOfTopic(all map[string]string, isNew bool) (attribute, text string) {
	typeKnown := isNew || all[rocketmq.AttributeType] != ""
	if all[rocketmq.AttributeLiteExpiration] != "" && typeKnown && rocketmq.TopicType(all) != rocketmq.TypeLite {
		return rocketmq.AttributeLiteExpiration,
			"needs " + rocketmq.AttributeType + " LITE: there are lite topics only in a topic of the type LITE"
	}
	return "", ""
}

// faultOfGroup is faultOfTopic for a consumer group.
func faultOfGroup(all map[string]string, isNew bool) (attribute, text string) {
	parent, dependent := all[rocketmq.AttributeLiteParent], needsLiteParent(all)
	quota, noQuota := strconv.Atoi(all[rocketmq.AttributeLiteQuota])
	factor, _ := strconv.Atoi(all[rocketmq.AttributePriorityFactor]) // The nodes refuse what is no number.
	switch wildcard := all[rocketmq.AttributeLiteWildcard]; {
	case parent != "" && !rocketmq.CanBeLiteParent(parent):
		return rocketmq.AttributeLiteParent,
			fmt.Sprintf("%.127q cannot have lite topics; name a topic of the type LITE", parent)
	case strings.EqualFold(wildcard, "false"):
		return rocketmq.AttributeLiteWildcard,
			"false would turn the wildcard on, as any value does in RocketMQ; remove the attribute instead"
	case isNew && parent == "" && dependent != "":
		return rocketmq.AttributeLiteParent,
			"is empty: " + dependent + " needs " + rocketmq.AttributeLiteParent + ", which makes the group a lite group"
	case wildcard != "" && all[rocketmq.AttributeLiteModel] == rocketmq.LiteExclusive:
		return rocketmq.AttributeLiteModel, "and " + rocketmq.AttributeLiteWildcard +
			" exclude each other: members of a wildcard group subscribe to nothing"
	case noQuota == nil && quota < 1 && quota != -1:
		return rocketmq.AttributeLiteQuota, fmt.Sprintf("%d is neither above 0 nor -1 for no limit", quota)
	case factor < 0 || factor > rocketmq.MaxPriorityFactor:
		return rocketmq.AttributePriorityFactor,
			fmt.Sprintf("%d is not within 0 and %d", factor, rocketmq.MaxPriorityFactor)
	}
	return "", ""
}

// needsLiteParent returns the first of the attributes that only a lite group obeys, or "".
func needsLiteParent(all map[string]string) string {
	names := []string{rocketmq.AttributeLiteModel, rocketmq.AttributeLiteWildcard, rocketmq.AttributeLiteQuota}
	if i := slices.IndexFunc(names, func(name string) bool { return all[name] != "" }); i >= 0 {
		return names[i]
	}
	return ""
}
