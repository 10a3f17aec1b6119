package rocketmq

import (
	"maps"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Attributes are those that RocketMQ 5.5 or Tandem know for topics or for consumer groups, by name.
type Attributes map[string]Attribute

// Attribute says which values of an attribute have their effect in Tandem.
type Attribute struct {
	Values  []string
	AnyCase bool
	// Lacks is what Tandem would need for the other values; empty: they mean nothing.
	Lacks string
	// Check judges the value in place of Values; it may be nil.
	Check func(value string) error
}

// TopicAttributes returns the attributes of topics.
func TopicAttributes() Attributes {
	return Attributes{
		"message.type": {
			Values: []string{"NORMAL", "FIFO", "DELAY", "TRANSACTION", "MIXED", "UNSPECIFIED"}, AnyCase: true,
			Lacks: "other types of topics",
		},
		"queue.type":            {Values: []string{"SimpleCQ"}, Lacks: "other types of queues"},
		"cleanup.policy":        {Values: []string{"DELETE"}, Lacks: "compaction"},
		"reserve.time":          {Values: []string{"-1"}, Lacks: "retention by topic: fileReservedTime holds for all"},
		"lite.topic.expiration": {Values: []string{"-1"}, Lacks: "lite topics"},
		AttributeDedupWindow: {Check: func(value string) error {
			_, err := ParseDedupWindow(value)
			return err
		}},
	}
}

// GroupAttributes returns the attributes of consumer groups.
func GroupAttributes() Attributes {
	all := Attributes{
		"consume.from":    {Values: []string{"earliest", "latest"}},
		"priority.factor": {Lacks: "priorities of messages"},
	}
	for name := range strings.FieldsSeq("bind.topic sub.model sub.reset.offset.exclusive sub.reset.offset.unsubscribe " +
		"sub.client.quota sub.client.max.event.cnt sub.wildcard") {
		all["lite."+name] = Attribute{Lacks: "lite topics"}
	}
	return all
}

// Names returns the names, sorted.
func (all Attributes) Names() []string { return slices.Sorted(maps.Keys(all)) }

// Check refuses a value that would not have its effect. It takes a name that is not known.
func (all Attributes) Check(name, value string) error {
	a, known := all[name]
	if a.Check != nil {
		return a.Check(value)
	}
	if !known || slices.ContainsFunc(a.Values, func(v string) bool {
		return v == value || a.AnyCase && strings.EqualFold(v, value)
	}) {
		return nil
	}
	e := errdefs.Invalid("attributes", "%s=%.64q would have no effect", name, value)
	if a.Lacks != "" {
		e = errdefs.Invalid("attributes", "%s=%.64q would have no effect, as Tandem has no %s", name, value, a.Lacks)
	}
	if len(a.Values) == 0 {
		return e.WithRemedy("leave it out")
	}
	return e.WithRemedy("leave it out, or write %s", strings.Join(a.Values, " or "))
}
