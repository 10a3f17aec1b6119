package entry

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
)

// GroupConfig is RocketMQ's SubscriptionGroupConfig.
type GroupConfig struct {
	Name                     string
	ConsumeEnable            bool
	ConsumeFromMinEnable     bool
	ConsumeBroadcastEnable   bool
	ConsumeMessageOrderly    bool // since RocketMQ 5
	RetryQueues              int32
	RetryMax                 int32
	BrokerID                 int64
	SlowBrokerID             int64 // whichBrokerWhenConsumeSlowly
	NotifyConsumerIDsChanged bool
	SysFlag                  int32             // since RocketMQ 5
	ConsumeTimeoutMinutes    int32             // since RocketMQ 5
	RetryPolicy              string            // since RocketMQ 5: the JSON of groupRetryPolicy
	Attributes               map[string]string // since RocketMQ 5
	UnknownFields            []RawJSONField    // unknown JSON fields, sorted by name

	absentFieldBits uint32 // a bit for each property that its JSON lacked
}

// DefaultRetryPolicy is what RocketMQ 5 writes for a group without one.
const DefaultRetryPolicy = `{"type":"CUSTOMIZED"}`

// NewGroup returns a config with RocketMQ's defaults.
func NewGroup(name string) *GroupConfig {
	return &GroupConfig{
		Name: name, ConsumeEnable: true, ConsumeFromMinEnable: true, ConsumeBroadcastEnable: true, RetryQueues: 1, RetryMax: 16,
		SlowBrokerID: 1, NotifyConsumerIDsChanged: true, ConsumeTimeoutMinutes: 15, RetryPolicy: DefaultRetryPolicy,
	}
}

var groupProperties = []jsonProperty[GroupConfig]{
	mapProp("attributes", func(g *GroupConfig) *map[string]string { return &g.Attributes }),
	longProp("brokerId", 0, func(g *GroupConfig) *int64 { return &g.BrokerID }),
	boolProp("consumeBroadcastEnable", true, func(g *GroupConfig) *bool { return &g.ConsumeBroadcastEnable }),
	boolProp("consumeEnable", true, func(g *GroupConfig) *bool { return &g.ConsumeEnable }),
	boolProp("consumeFromMinEnable", true, func(g *GroupConfig) *bool { return &g.ConsumeFromMinEnable }),
	boolProp("consumeMessageOrderly", false, func(g *GroupConfig) *bool { return &g.ConsumeMessageOrderly }),
	intProp("consumeTimeoutMinute", 15, func(g *GroupConfig) *int32 { return &g.ConsumeTimeoutMinutes }),
	stringProp("groupName", func(g *GroupConfig) *string { return &g.Name }),
	{
		name: "groupRetryPolicy",
		read: func(r *fastjson.Reader, g *GroupConfig) error {
			policy, err := r.Raw()
			if policy != DefaultRetryPolicy { // All other groups share one string.
				g.RetryPolicy = policy
			}
			return err
		},
		write:     func(w *fastjson.Writer, g *GroupConfig) { w.Raw(g.RetryPolicy) },
		isDefault: func(g *GroupConfig) bool { return g.RetryPolicy == DefaultRetryPolicy },
	},
	intProp("groupSysFlag", 0, func(g *GroupConfig) *int32 { return &g.SysFlag }),
	boolProp("notifyConsumerIdsChangedEnable", true, func(g *GroupConfig) *bool { return &g.NotifyConsumerIDsChanged }),
	intProp("retryMaxTimes", 16, func(g *GroupConfig) *int32 { return &g.RetryMax }),
	intProp("retryQueueNums", 1, func(g *GroupConfig) *int32 { return &g.RetryQueues }),
	longProp("whichBrokerWhenConsumeSlowly", 1, func(g *GroupConfig) *int64 { return &g.SlowBrokerID }),
}

// ReadGroupJSON reads the config stored under key.
func ReadGroupJSON(r *fastjson.Reader, key string) (*GroupConfig, error) {
	g := NewGroup(key)
	if err := readConfig(r, groupProperties, g, &g.absentFieldBits, &g.UnknownFields); err != nil {
		return nil, err
	}
	if g.Name != key {
		return nil, r.Shape("group %.80q is stored under the name %.80q", g.Name, key)
	}
	g.Name = key // The name shares its memory with the key.
	return g, nil
}

// WriteJSON writes the config as RocketMQ does.
func (g *GroupConfig) WriteJSON(w *fastjson.Writer) {
	writeConfig(w, groupProperties, g, g.absentFieldBits, g.UnknownFields)
}

// Kind is Groups.
func (g *GroupConfig) Kind() Kind { return Groups }

// AppendJSON appends the compact form.
func (g *GroupConfig) AppendJSON(b []byte) []byte {
	w := fastjson.NewWriter(b, false)
	g.WriteJSON(w)
	return w.Bytes()
}

// Equal reports whether all fields are equal, unknown ones included.
func (g *GroupConfig) Equal(v Value) bool {
	o, ok := v.(*GroupConfig)
	if !ok || !maps.Equal(g.Attributes, o.Attributes) || !slices.Equal(g.UnknownFields, o.UnknownFields) {
		return false
	}
	return g.Name == o.Name && g.ConsumeEnable == o.ConsumeEnable && g.ConsumeFromMinEnable == o.ConsumeFromMinEnable &&
		g.ConsumeBroadcastEnable == o.ConsumeBroadcastEnable && g.ConsumeMessageOrderly == o.ConsumeMessageOrderly &&
		g.RetryQueues == o.RetryQueues && g.RetryMax == o.RetryMax && g.BrokerID == o.BrokerID &&
		g.SlowBrokerID == o.SlowBrokerID && g.NotifyConsumerIDsChanged == o.NotifyConsumerIDsChanged &&
		g.SysFlag == o.SysFlag && g.ConsumeTimeoutMinutes == o.ConsumeTimeoutMinutes && g.RetryPolicy == o.RetryPolicy
}

// Clone returns a copy that may be changed.
func (g *GroupConfig) Clone() *GroupConfig {
	c := *g
	c.Attributes = maps.Clone(g.Attributes)
	c.UnknownFields = slices.Clone(g.UnknownFields)
	return &c
}

// Validate checks a group before it is saved.
func (g *GroupConfig) Validate() error {
	return cmp.Or(ValidateGroupName(g.Name), g.validateFields())
}

// validateFields checks all but the name.
func (g *GroupConfig) validateFields() error {
	for _, n := range []struct {
		field string
		n     int64
		low   int64
	}{
		{"retry_queues", int64(g.RetryQueues), 0},
		{"retry_max", int64(g.RetryMax), -1},
		{"broker_id", g.BrokerID, 0},
		{"slow_broker_id", g.SlowBrokerID, 0},
		{"consume_timeout_minutes", int64(g.ConsumeTimeoutMinutes), 1},
	} {
		if n.n < n.low {
			return ErrField.WithField(n.field).WithMsg("%d", n.n).WithRemedy("use %d or more", n.low)
		}
	}
	if err := cmp.Or(validateAttributes(g.Attributes), validateUnknownFields(g.UnknownFields, groupProperties)); err != nil {
		return err
	}
	if !fastjson.Compact(g.RetryPolicy) || len(g.RetryPolicy) > maxAttributeBytes {
		return ErrField.WithField("retry_policy").WithMsg("the policy is not compact JSON").WithRemedy("use %s", DefaultRetryPolicy)
	}
	return validateRetryPolicy(g.RetryPolicy)
}

// validateRetryPolicy refuses what a proxy could not read: it would use the default policy without a word.
func validateRetryPolicy(text string) error {
	if text == DefaultRetryPolicy {
		return nil
	}
	var policy struct {
		Type                   string
		CustomizedRetryPolicy  struct{ Next []float64 }
		ExponentialRetryPolicy struct{ Initial, Max, Multiplier float64 }
	}
	bad := ErrField.WithField("retry_policy")
	if err := json.Unmarshal([]byte(fastjson.Plain(text)), &policy); err != nil {
		return bad.WithMsg("%.200s has a value of the wrong kind", text).
			WithRemedy(`give times as numbers of milliseconds, as in {"customizedRetryPolicy":{"next":[1000,5000]}}`)
	}
	if t := policy.Type; t != "" && t != "CUSTOMIZED" && t != "EXPONENTIAL" {
		return bad.WithMsg("unknown type %.80q", t).WithRemedy("use the type CUSTOMIZED or EXPONENTIAL")
	}
	return nil
}
