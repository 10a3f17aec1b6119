package rocketmq

import (
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// AttributeType of a topic says which messages it takes.
const AttributeType = "message.type"

// Types of topics. TypeMixed takes the messages of the first four types.
const (
	TypeNormal      = "NORMAL"
	TypeFIFO        = "FIFO"
	TypeDelay       = "DELAY"
	TypeTransaction = "TRANSACTION"
	TypePriority    = "PRIORITY"
	TypeLite        = "LITE"
	TypeMixed       = "MIXED"

	typeUnspecified = "UNSPECIFIED"
)

// TopicType returns AttributeType from the attributes of a topic, in upper case; TypeNormal where there is none.
func TopicType(attributes map[string]string) string {
	kind := strings.ToUpper(attributes[AttributeType])
	if kind == "" || kind == typeUnspecified {
		return TypeNormal
	}
	return kind
}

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
		AttributeType: {
			Values: []string{
				TypeNormal, TypeFIFO, TypeDelay, TypeTransaction, TypePriority, TypeLite, TypeMixed, typeUnspecified,
			},
			AnyCase: true, Lacks: "other types of topics",
		},
		"queue.type":         {Values: []string{"SimpleCQ"}, Lacks: "other types of queues"},
		"cleanup.policy":     {Values: []string{"DELETE"}, Lacks: "compaction"},
		AttributeReserveTime: {Check: checkReserveTime},
		AttributeLiteExpiration: number(AttributeLiteExpiration, -1, maxLiteMinutes,
			"write minutes from 1 to 43200 (30 days), or -1 for never"),
		AttributeDedupWindow: {Check: func(value string) error {
			_, err := ParseDedupWindow(value)
			return err
		}},
	}
}

// GroupAttributes returns the attributes of consumer groups.
func GroupAttributes() Attributes {
	boolean := Attribute{Values: []string{"true", "false"}, AnyCase: true}
	return Attributes{
		"consume.from": {Values: []string{"earliest", "latest"}},
		AttributePriorityFactor: number(AttributePriorityFactor, 0, MaxPriorityFactor,
			"write the percentage of receives that go by priority, from 0 to 100"),
		AttributeLiteParent:           {Check: checkLiteParent},
		AttributeLiteModel:            {Values: []string{LiteShared, LiteExclusive}},
		AttributeLiteResetExclusive:   boolean,
		AttributeLiteResetUnsubscribe: boolean,
		AttributeLiteWildcard:         {Check: func(string) error { return nil }}, // any value turns it on
		AttributeLiteQuota: number(AttributeLiteQuota, -1, math.MaxInt64,
			"write the number of lite topics that a member may subscribe to, or -1 for no quota"),
		AttributeLiteEvents: number(AttributeLiteEvents, 10, math.MaxInt64, "leave it out, or write 10 or more"),
	}
}

// number returns an attribute whose value is an integer from least to most.
func number(name string, least, most int64, remedy string) Attribute {
	return Attribute{Check: func(value string) error {
		switch n, err := strconv.ParseInt(value, 10, 64); {
		case err != nil:
			return errdefs.Invalid("attributes", "%s=%.64q is no integer", name, value).WithRemedy("%s", remedy)
		case n < least || n > most:
			return errdefs.Invalid("attributes", "%s=%d is out of range", name, n).WithRemedy("%s", remedy)
		}
		return nil
	}}
}

// numberOr returns the integer in a text if it lies from least to most, and otherwise the fallback.
func numberOr(text string, least, most, fallback int64) int64 {
	if text == "" { // the error of ParseInt would be allocated
		return fallback
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil && least <= n && n <= most {
		return n
	}
	return fallback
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
