package parity

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// The kinds of events and of facts.
const (
	sendKind, callKind, checkKind      = "send", "call", "check"
	deliveryKind, deadKind, bulkKind   = "delivery", "dead letter", "bulk"
	orderKind, lateKind, doneKind      = "order", "late", "done"
	startedKind                        = "started"
	attempts, times, result, askedFact = "attempts", "times", "result", "asked"
)

// none is the value of a fact that an outcome lacks.
const none = "none"

// event is something that an application has seen.
type event struct {
	Play, Kind, Who, Label string
	Values                 map[string]string
}

// subject is what a fact is about, such as the deliveries of the message m1 to the consumer c0.
type subject struct {
	kind, who, label string
	// part is set for the details of a subject, such as the properties at the second attempt. They are compared only
	// where both outcomes have that part, so that a lost message is one difference and not twenty.
	part string
}

func (s subject) String() string {
	return strings.Join(strings.Fields(strings.Join([]string{s.kind, s.label, s.who, s.part}, " ")), " ")
}

// outcome is what an application has seen, without times and without what differs by chance.
type outcome struct {
	facts map[subject]map[string]string // by aspect
	texts map[subject]string            // of failures; they are shown, not compared
	late  map[string]bool               // the labels that a busy machine has left without a certain outcome
}

func (o outcome) value(s subject, aspect string) string { return cmp.Or(o.facts[s][aspect], none) }

// String has a line for each subject.
func (o outcome) String() string {
	var lines []string
	for s, aspects := range o.facts {
		line := s.String() + ":"
		for _, aspect := range slices.Sorted(maps.Keys(aspects)) {
			line += fmt.Sprintf(" %s=%q", aspect, aspects[aspect])
		}
		lines = append(lines, strings.TrimSpace(line+" "+o.texts[s]))
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// byChance matches the aspects of which only the presence is compared: times, offsets, hosts and handles.
var byChance = regexp.MustCompile(`^property (M(IN|AX)_OFFSET|CONSUME_START_TIME|BORN_TIMESTAMP|__BORNHOST|` +
	`TIMER_(DELIVER|OUT|ENQUEUE|DEQUEUE)_MS|REAL_QID|POP_CK|` +
	`1ST_POP_TIME|TRAN_PREPARED_QUEUE_OFFSET|TRANSACTION_CHECK_TIMES)$`)

// anID matches the ids of messages and of records.
var anID = regexp.MustCompile(`^[0-9A-F]{32,}$`)

// observer turns the events of a play into its outcome.
type observer struct {
	scenario
	roles   *strings.Replacer  // from the names of the play
	ids     map[[2]string]bool // that sends have returned, with their labels
	records map[string]bool    // the log offsets that sends have returned
	seen    map[subject][]map[string]string
	outcome
}

func observe(s scenario, names map[string]string, events []event) outcome {
	var pairs []string
	for role, name := range names {
		pairs = append(pairs, name, "<"+role+">")
	}
	o := observer{
		scenario: s, roles: strings.NewReplacer(pairs...), ids: map[[2]string]bool{}, records: map[string]bool{},
		seen:    map[subject][]map[string]string{},
		outcome: outcome{map[subject]map[string]string{}, map[subject]string{}, map[string]bool{}},
	}
	for _, e := range events { // first, since a message can arrive before its send returns
		for id := range strings.SplitSeq(e.Values["ids"], ",") {
			o.ids[[2]string{stepOf(e.Label), id}] = id != ""
		}
		for id := range strings.SplitSeq(e.Values["records"], ",") {
			o.records[id[max(0, len(id)-16):]] = true
		}
	}
	for _, e := range events {
		o.add(e)
	}
	for s, all := range o.seen {
		o.facts[s] = summary(s, all)
	}
	return o.outcome
}

func (o *observer) add(e event) {
	whole, st := subject{kind: e.Kind, who: e.Who, label: e.Label}, o.step(e.Label)
	details := whole
	details.part = "details"
	note := func(s subject, values map[string]string) { o.seen[s] = append(o.seen[s], values) }
	if text := e.Values["text"]; text != "" {
		o.texts[whole] = o.roles.Replace(text)
	}
	switch e.Kind {
	case lateKind:
		o.late[e.Label] = true
	case callKind:
		note(whole, o.normal(e))
	case sendKind:
		note(whole, map[string]string{result: e.Values[result]})
		if e.Values[result] == "OK" {
			note(details, o.normal(e))
		}
	case bulkKind:
		note(subject{kind: bulkKind, who: e.Who, label: st.Label}, map[string]string{"label": e.Label})
	case deadKind:
		note(whole, nil)
		note(details, o.normal(e))
	case deliveryKind:
		details.part = "attempt " + e.Values["attempt"]
		note(whole, map[string]string{attempts: e.Values["attempt"]})
		note(details, o.normal(e))
		if order := o.consumer(e.Who).orderOf(st); order != "" {
			note(subject{kind: orderKind, who: e.Who, label: order}, map[string]string{"label": e.Label})
		}
	case checkKind:
		topic := o.roles.Replace(e.Values["topic"])
		if st.checked() || topic != "<"+in+">" {
			whole.who, details.who = topic, topic
			note(whole, map[string]string{askedFact: e.Who, "undecided": fmt.Sprint(st.Truth == unknown)})
			// Only the first check is compared, as timing decides how many follow. It may be reported after the second.
			if o.seen[details] == nil || e.Values["property TRANSACTION_CHECK_TIMES"] == "1" {
				o.seen[details] = []map[string]string{o.normal(e)}
			}
		}
	}
}

// normal returns the values of an event in the form in which they are compared.
func (o *observer) normal(e event) map[string]string {
	values := map[string]string{}
	for aspect, value := range e.Values {
		switch {
		case slices.Contains([]string{"ids", "records", "text", "attempt"}, aspect):
		case e.Kind == sendKind && aspect == result:
		case aspect == "record":
			// The result of a classic send has the log offset of its record. A message that has waited is a later copy,
			// at another offset. One-way, transactional and gRPC sends give no offset.
			c, how := o.consumer(e.Who), o.step(e.Label).How
			hasOffset := o.Sender == classic && how != oneway && how != transaction
			if c.Topic == out {
				hasOffset = !o.Consumers[0].byGRPC()
			}
			if e.Kind == deliveryKind && hasOffset {
				values["waited"] = fmt.Sprint(!o.records[value])
			}
		case aspect == "property TRANSACTION_CHECK_TIMES" && e.Kind == checkKind && o.Checker != "hangs" &&
			o.roles.Replace(e.Values["topic"]) == "<"+in+">":
			// The first check has a known number, unless a hanging checker hides it or the message was sent on.
			values[aspect] = value
		case byChance.MatchString(aspect):
			values[aspect] = "present"
		case o.ids[[2]string{stepOf(e.Label), value}]:
			values[aspect] = "the id of the send"
		case anID.MatchString(value):
			values[aspect] = "another id"
		default:
			values[aspect] = cmp.Or(o.roles.Replace(value), "empty")
		}
	}
	return values
}

// summary returns the facts of a subject from all that was seen of it.
func summary(s subject, seen []map[string]string) map[string]string {
	column := func(aspect string) (values []string) {
		for _, one := range seen {
			values = append(values, cmp.Or(one[aspect], none))
		}
		return values
	}
	sorted := func(aspect string) []string { return slices.Sorted(slices.Values(column(aspect))) }
	facts := map[string]string{}
	switch {
	case s.part != "" || s.kind == callKind:
		for _, one := range seen {
			for aspect := range one {
				facts[aspect] = strings.Join(slices.Compact(sorted(aspect)), " | ")
			}
		}
	case s.kind == sendKind:
		facts[result] = strings.Join(sorted(result), ",")
	case s.kind == deliveryKind:
		facts[attempts] = strings.Join(sorted(attempts), ",")
	case s.kind == deadKind:
		facts[times] = fmt.Sprint(len(seen))
	case s.kind == bulkKind:
		facts[times] = fmt.Sprintf("%d deliveries of %d messages", len(seen), len(slices.Compact(sorted("label"))))
	case s.kind == orderKind:
		facts[orderKind] = strings.Join(column("label"), ",")
	case s.kind == checkKind:
		facts[askedFact] = strings.Join(slices.Compact(sorted(askedFact)), ",")
		if seen[0]["undecided"] == "true" {
			facts[times] = fmt.Sprint(len(seen))
		}
	}
	return facts
}

// sound reports whether the application has run at all: it has done its steps, and its consumers were at work.
func (o outcome) sound() bool {
	for s, facts := range o.facts {
		if s.kind == callKind && (s.who == "application" || facts["first message"] != "") {
			return false
		}
	}
	return true
}

// pending reports whether a delivery, a retry or a dead letter is still to be expected. It only says that it is too
// early to compare: what is right, RocketMQ decides.
func (o outcome) pending(s scenario) bool {
	if s.Consumers[0].Members > 0 { // The application itself waits for its messages.
		return false
	}
	has := func(kind, who, label, part string) bool { return o.facts[subject{kind, who, label, part}] != nil }
	for _, st := range s.Steps {
		confirmed := strings.Contains(o.value(subject{sendKind, "sender", st.Label, ""}, result), "OK")
		if !confirmed || !st.arrives() || st.How == oneway && st.Limit != "" {
			continue
		}
		kind, label := deliveryKind, st.Label
		if st.Count > bulk {
			kind = bulkKind
		} else if st.Count > 0 {
			label += ".0"
		}
		if !has(kind, s.Consumers[0].Name, label, "") { // the first consumer has no filter
			return true
		}
	}
	for sub, facts := range o.facts {
		c, st := s.consumer(sub.who), s.step(sub.label)
		switch {
		case sub.part != "":
		case sub.kind == sendKind && c.Relay != "":
			if strings.Contains(facts[result], "OK") && !has(deliveryKind, s.Consumers[1].Name, sub.label, "") {
				return true
			}
		case sub.kind == deliveryKind && c.Retries > 0 && st.Fails > 0:
			succeeded := has(deliveryKind, c.Name, sub.label, fmt.Sprint("attempt ", st.Fails+1))
			if !succeeded && !has(deadKind, c.Name, sub.label, "") {
				return true
			}
		}
	}
	return false
}
