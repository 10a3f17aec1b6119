package rpc

import (
	"context"
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/nearest"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
)

// This file refuses settings that would not have their effect. Only what a call changes is checked: a table from
// RocketMQ, an import or an earlier release may have such settings, and its entries must stay changeable.

// checkAndSetAttributes replaces the attributes of an entry. Unknown names are kept, unless they look misspelt.
func checkAndSetAttributes(have *map[string]string, next map[string]string, known rocketmq.Attributes) error {
	next = maps.Clone(next)
	for _, name := range slices.Sorted(maps.Keys(next)) {
		if before, had := (*have)[name]; had && before == next[name] {
			continue
		}
		if err := checkAttribute(name, next[name], known); err != nil {
			return err
		}
		if name == rocketmq.AttributeDedupWindow {
			next[name] = rocketmq.StoredDedupWindow(next[name])
		}
	}
	*have = next
	return nil
}

func checkAttribute(name, value string, known rocketmq.Attributes) error {
	if meant := suggestSpelling(name, known.Names()); meant != "" {
		return errdefs.Invalid("attributes", "%.64q is no attribute", name).WithRemedy("did you mean %s?", meant)
	}
	return known.Check(name, value)
}

// allowedTopicAttributes returns the attributes that a topic can have.
func allowedTopicAttributes(topic string) rocketmq.Attributes {
	known := rocketmq.TopicAttributes()
	if !rocketmq.TakesDedupWindow(topic) {
		known[rocketmq.AttributeDedupWindow] = rocketmq.Attribute{Check: func(string) error {
			return errdefs.Invalid("attributes", "%s would have no effect on %.127q: topics of retries, of dead "+
				"letters and of the system store every message", rocketmq.AttributeDedupWindow, topic).
				WithRemedy("set it on the topic that producers send to")
		}}
	}
	if !rocketmq.TakesReserveTime(topic) {
		known[rocketmq.AttributeReserveTime] = rocketmq.Attribute{
			Values: []string{"-1"}, Lacks: "retention for a single topic of the system",
		}
	}
	if !rocketmq.CanBeLiteParent(topic) {
		all := rocketmq.TopicAttributes()
		known[rocketmq.AttributeType] = rocketmq.Attribute{Check: func(kind string) error {
			if strings.EqualFold(kind, rocketmq.TypeLite) {
				return errdefs.Invalid("attributes", "%.127q cannot have lite topics", topic).
					WithRemedy("give the type %s to a topic that producers send to", rocketmq.TypeLite)
			}
			return all.Check(rocketmq.AttributeType, kind)
		}}
	}
	return known
}

// retentionOf returns the retention of a topic, or 0 for the default and for any other config.
func retentionOf(name string, config any) time.Duration {
	if t, ok := config.(*topicConfig); ok {
		return rocketmq.ReserveTime(name, t.Attributes[rocketmq.AttributeReserveTime])
	}
	return 0
}

// checkRetention refuses a topic's new retention if the broker group cannot keep it.
func (s *entryService[C, M]) checkRetention(ctx context.Context, name string, old table.Entry, next C) error {
	retention := retentionOf(name, next)
	if s.CheckRetention == nil || retention == 0 || retention == retentionOf(name, old.Value) {
		return nil
	}
	if _, _, err := s.role.LeadingEpoch(); err != nil { // the caller goes on to the leader
		return err
	}
	return s.CheckRetention(ctx, retention)
}

// suggestSpelling returns the known name from which a name differs by a slip, such as the plus sign of mqadmin.
func suggestSpelling(name string, known []string) string {
	const slips = 2
	if slices.Contains(known, name) {
		return ""
	}
	for _, k := range known {
		if max(len(name)-len(k), len(k)-len(name)) <= slips && nearest.Distance(name, k) <= slips {
			return k
		}
	}
	return ""
}

// checkRetryPolicy refuses a groupRetryPolicy in whose place consumers would get the default one.
func checkRetryPolicy(text string) error {
	if text == "" {
		return nil
	}
	var policy struct {
		Type                   string
		CustomizedRetryPolicy  struct{ Next []float64 }
		ExponentialRetryPolicy struct{ Initial, Max, Multiplier float64 }
	}
	if err := json.Unmarshal([]byte(text), &policy); err != nil {
		return errdefs.Invalid("retry_policy_json", "is no retry policy: %v", err)
	}
	if policy.Type != "" && policy.Type != "CUSTOMIZED" && policy.Type != "EXPONENTIAL" {
		return errdefs.Invalid("retry_policy_json", "the type %.40q is neither CUSTOMIZED nor EXPONENTIAL", policy.Type)
	}
	return nil
}
