package parity

import (
	"slices"
	"strings"
	"testing"
)

var example = scenario{
	Sender: classic, Peer: true,
	Consumers: []consumer{{Name: "c0", Kind: orderly, Topic: in, Retries: 1}},
	Steps: []step{
		{Label: "m0", How: plainly, Topic: in, OrderKey: "o1"},
		{Label: "m1", How: plainly, Topic: in, OrderKey: "o1"},
		{Label: "m2", How: transaction, Topic: in, Local: unknown, Truth: commit},
	},
}

func seen(kind, who, label string, pairs ...string) event {
	e := event{Kind: kind, Who: who, Label: label, Values: map[string]string{}}
	for pair := range slices.Chunk(pairs, 2) {
		e.Values[pair[0]] = pair[1]
	}
	return e
}

func sent(label string) event { return seen(sendKind, "sender", label, result, "OK") }

func got(label string, pairs ...string) event {
	return seen(deliveryKind, "c0", label, append([]string{"attempt", "1"}, pairs...)...)
}

func asked(who string, pairs ...string) event {
	return seen(checkKind, who, "m2", append([]string{"topic", example.names(0, 0)[in]}, pairs...)...)
}

func outcomeOf(events ...event) outcome { return observe(example, example.names(0, 0), events) }

func failures(tandem outcome, rockets ...outcome) string {
	var lines []string
	for _, d := range unlisted(compare(example, rules, tandem, rockets...)) {
		lines = append(lines, d.String())
	}
	return strings.Join(lines, "\n")
}

func TestWhatIsAFailure(t *testing.T) {
	type events = []event
	for name, c := range map[string]struct {
		rocket, tandem events
		want           string
	}{
		"a lost message is one difference": {
			events{got("m2", "flag", "7")}, nil, `delivery m2 c0, attempts: RocketMQ "1", Tandem "none"`,
		},
		"a message that should not come": {
			nil, events{got("m2")}, `delivery m2 c0, attempts: RocketMQ "none", Tandem "1"`,
		},
		"a duplicate on Tandem": {
			events{got("m2")}, events{got("m2"), got("m2")}, `delivery m2 c0, attempts: RocketMQ "1", Tandem "1,1"`,
		},
		"a duplicate of a transaction on RocketMQ is listed": {events{got("m2"), got("m2")}, events{got("m2")}, ""},
		"a second send that Tandem drops is not": {
			events{got("m3"), got("m3")}, events{got("m3")}, `delivery m3 c0, attempts: RocketMQ "1,1", Tandem "1"`,
		},
		"order": {
			events{got("m0"), got("m1")},
			events{got("m1"), got("m0")},
			`order o1 c0, order: RocketMQ "m0,m1", Tandem "m1,m0"`,
		},
		"order without a key": {events{got("m0"), got("m2")}, events{got("m2"), got("m0")}, ""},
		"a code": {
			events{sent("m0")},
			events{seen(sendKind, "sender", "m0", result, "code 13")},
			`send m0 sender, result: RocketMQ "OK", Tandem "code 13"`,
		},
		"the text of an error": {
			events{seen(sendKind, "sender", "m0", result, "code 13", "text", "illegal")},
			events{seen(sendKind, "sender", "m0", result, "code 13", "text", "too long")},
			"",
		},
		"a property": {
			events{got("m2", "property n", "")},
			events{got("m2")},
			`delivery m2 c0 attempt 1, property n: RocketMQ "empty", Tandem "none"`,
		},
		"an offset": {events{got("m2", "property MAX_OFFSET", "1")}, events{got("m2", "property MAX_OFFSET", "2")}, ""},
		"a check without its number": {
			events{asked("sender", "property TRANSACTION_CHECK_TIMES", "1")},
			events{asked("sender")},
			`check m2 <in> details, property TRANSACTION_CHECK_TIMES: RocketMQ "1", Tandem "none"`,
		},
		"checks that are reported out of order": {
			events{asked("sender", "property TRANSACTION_CHECK_TIMES", "1")},
			events{
				asked("peer", "property TRANSACTION_CHECK_TIMES", "2"),
				asked("sender", "property TRANSACTION_CHECK_TIMES", "1"),
			},
			"",
		},
		"which instance is asked is listed": {events{asked("peer")}, events{asked("sender")}, ""},
		"no check at all is not": {
			events{asked("peer")}, nil, `check m2 <in>, asked: RocketMQ "peer", Tandem "none"`,
		},
		"a cancellation that came too late": {nil, events{seen(lateKind, "", "m2"), got("m2")}, ""},
	} {
		if have := failures(outcomeOf(c.tandem...), outcomeOf(c.rocket...)); have != c.want {
			t.Errorf("%s: the failures are %q, want %q", name, have, c.want)
		}
	}
}

func TestAnyOutcomeOfRocketMQIsRight(t *testing.T) {
	red, blue := outcomeOf(got("m2", "property c", "red")), outcomeOf(got("m2", "property c", "blue"))
	lost := outcomeOf()
	if have := failures(blue, red, blue, lost); have != "" {
		t.Errorf("the outcome of the second play fails with %s", have)
	}
	if have := failures(blue, red, lost); !strings.Contains(have, `property c: RocketMQ "red", Tandem "blue"`) {
		t.Errorf("a play without the message excuses its property: the failures are %q", have)
	}
}

func TestTheFactsOfAMessageComeFromOneSoundPlay(t *testing.T) {
	right, lost := outcomeOf(sent("m2"), got("m2")), outcomeOf(sent("m2"))
	refused := outcomeOf(seen(sendKind, "sender", "m2", result, "code 1"))
	broken := outcomeOf(sent("m2"), seen(callKind, "c0", "", "first message", "does not come"))
	if have := failures(lost, right, refused, broken); !strings.Contains(have, `RocketMQ "1", Tandem "none"`) {
		t.Errorf("a message that Tandem has confirmed and lost gives the failures %q", have)
	}
	if have := failures(broken, broken); have != noJudge.String() {
		t.Errorf("two broken plays give the failures %q", have)
	}
}

func TestNamesAndIDsDoNotDiffer(t *testing.T) {
	play := func(round int, sentID, gotID string) outcome {
		names := example.names(5, round)
		return observe(example, names, []event{
			got("m2", "id", gotID, "topic", "%DLQ%"+names["c0"]),
			seen(sendKind, "sender", "m2", result, "OK", "ids", sentID),
		})
	}
	a, b := strings.Repeat("A", 32), strings.Repeat("B", 32)
	if have := failures(play(0, a, a), play(1, b, b)); have != "" {
		t.Errorf("two plays differ in %s", have)
	}
	if have := failures(play(0, a, b), play(1, b, b)); !strings.Contains(have, `Tandem "another id"`) {
		t.Errorf("a changed id gives the failures %q", have)
	}
}

func TestPlaysAreNotComparedBeforeTheirMessagesHaveCome(t *testing.T) {
	if !outcomeOf(sent("m0"), sent("m2"), got("m0")).pending(example) {
		t.Error("a committed transaction is not waited for")
	}
	failing := example
	failing.Steps = []step{{Label: "m0", Fails: 1}}
	if !outcomeOf(sent("m0"), got("m0")).pending(failing) {
		t.Error("a retry is not waited for")
	}
	if outcomeOf(sent("m0"), seen(sendKind, "sender", "m2", result, "code 13"), got("m0")).pending(example) {
		t.Error("a refused message is waited for")
	}
}
