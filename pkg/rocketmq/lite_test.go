package rocketmq

import (
	"errors"
	"math"
	"strings"
	"testing"
	"time"
)

func TestNamesOfLiteTopics(t *testing.T) {
	for name, cause := range map[string]string{
		"a": "", "Az09_-": "", strings.Repeat("x", 64): "",
		"": "0 bytes", strings.Repeat("x", 65): "65 bytes",
		"a$b": `"$"`, "a,b": `","`, "a%": `"%"`, "a|": `"|"`, "a b": `" "`, "é": `"é"`,
	} {
		err := CheckLiteTopic(name)
		if cause == "" && err != nil ||
			cause != "" && (!errors.Is(err, ErrLiteTopicName) || !strings.Contains(err.Error(), cause)) {
			t.Errorf("%q: %v, want the cause %q", name, err, cause)
		}
	}
}

func FuzzSplitLiteQueue(f *testing.F) {
	for _, queue := range []string{"%LMQ%$p$a", "%LMQ%a", "%LMQ%$p$", "%LMQ%$$a", "%LMQ%$p", "%LMQ%$p$a$b", "p"} {
		f.Add(queue)
	}
	f.Fuzz(func(t *testing.T, queue string) {
		parent, name, ok := SplitLiteQueue(queue)
		words := strings.Split(queue, "$")
		want := len(words) == 3 && words[0] == "%LMQ%" && words[1] != "" && words[2] != ""
		if ok != want || ok && (LiteQueue(parent, name) != queue || ParentOrSelf(queue) != parent) ||
			!ok && ParentOrSelf(queue) != queue {
			t.Errorf("%q is split into %q, %q, %v", queue, parent, name, ok)
		}
	})
}

func TestAttributesOfLiteTopicsAndPriorities(t *testing.T) {
	all := GroupAttributes()
	all[AttributeType] = TopicAttributes()[AttributeType]
	all[AttributeLiteExpiration] = TopicAttributes()[AttributeLiteExpiration]
	for name, values := range map[string]struct{ taken, refused string }{
		AttributeType:                 {"LITE priority", "LIGHT"},
		AttributeLiteExpiration:       {"-1 1 43200", "-2 43201 15m"},
		AttributePriorityFactor:       {"0 100", "-1 101 half"},
		AttributeLiteParent:           {"orders", "a$b %RETRY%g %DLQ%g %LMQ%a rmq_sys_a"},
		AttributeLiteModel:            {"Shared Exclusive", "exclusive"},
		AttributeLiteResetExclusive:   {"true FALSE", "1"},
		AttributeLiteResetUnsubscribe: {"true false", "yes"},
		AttributeLiteQuota:            {"-1 0 5000000000", "-2 many"},
		AttributeLiteEvents:           {"10", "9"},
		AttributeLiteWildcard:         {"true * false", ""},
	} {
		for value := range strings.FieldsSeq(values.taken) {
			if err := all.Check(name, value); err != nil {
				t.Errorf("%s=%s: %v", name, value, err)
			}
		}
		for value := range strings.FieldsSeq(values.refused) {
			if err := all.Check(name, value); err == nil || !strings.Contains(err.Error(), name) {
				t.Errorf("%s=%s: %v, want a refusal that names the attribute", name, value, err)
			}
		}
	}
}

func TestAttributesAreRead(t *testing.T) {
	type attributes = map[string]string
	for want, given := range map[LiteGroup]attributes{
		{}:                         {AttributeLiteModel: LiteExclusive},
		{Parent: "p", Quota: 2000}: {AttributeLiteParent: "p", AttributeLiteQuota: "many"},
		{Parent: "p", Quota: math.MaxInt32, Wildcard: true}: {
			AttributeLiteParent: "p", AttributeLiteQuota: "-1", AttributeLiteWildcard: "false",
		},
		{Parent: "p", Quota: 3, Exclusive: true, ResetOnTakeover: true, ResetOnUnsubscribe: true}: {
			AttributeLiteParent: "p", AttributeLiteQuota: "3", AttributeLiteModel: LiteExclusive,
			AttributeLiteResetExclusive: "true", AttributeLiteResetUnsubscribe: "TRUE",
		},
	} {
		if got := LiteGroupOf(given); got != want {
			t.Errorf("%v: %+v, want %+v", given, got, want)
		}
	}
	for text, want := range map[string]time.Duration{"": 0, "-1": 0, "0": 0, "x": 0, "20": 20 * time.Minute} {
		if got := LiteExpiration(attributes{AttributeLiteExpiration: text}); got != want {
			t.Errorf("the expiration %q is %v, want %v", text, got, want)
		}
	}
	for text, want := range map[string]int{"": 100, "0": 0, "30": 30, "101": 100} {
		if got := PriorityFactor(attributes{AttributePriorityFactor: text}); got != want {
			t.Errorf("the factor %q is %d, want %d", text, got, want)
		}
	}
}
