package parity

import (
	"slices"
	"strconv"
	"strings"
)

// rules say which differences each entry of the page covers. A rule is as narrow as its entry: what it covers by
// mistake is never seen again. An entry without a rule describes something that no scenario plays.
var rules = []rule{
	{"Codes of refusals", betterCode},
	{"Bookkeeping properties", bookkeeping},
	{"Trace context", addedTraceContext},
	{"Properties of gRPC dead letters", deadLetterProperties},
	{"A timed message that is forwarded", uselessHandle},
	{"Who is asked first", askedFirst},
	{"One delivery for each commit", fewerDuplicates},
	{"The flag of a checked transaction", keptFlag},
	{"A transaction that is forwarded", lostWhenSentOn},
	{"Filters that RocketMQ does not understand", oddFilter},
	{"Messages near the limits of size", lostAtTheLimit},
	{"Messages near the limits of size", refusedAtTheLimit},
	{"The delay of a retried message", keptDelay},
	{"Priorities and lite topics", copiedFeature},
}

func (f finding) step() step { return f.scenario.step(f.label) }

func (f finding) consumer() consumer { return f.scenario.consumer(f.who) }

// property reports whether the difference is in one of these properties.
func (f finding) property(names ...string) bool {
	name, is := strings.CutPrefix(f.aspect, "property ")
	return is && slices.Contains(names, name)
}

func bookkeeping(f finding) bool {
	return f.property("TRACE_ON", "WAIT", "CLUSTER", "MSG_REGION", "REAL_TOPIC", "REAL_QID", "BORN_TIMESTAMP",
		"RECONSUME_TIME", "TIMER_ENQUEUE_MS", "TIMER_DEQUEUE_MS", "TIMER_OUT_MS", "__transactionId__", "1ST_POP_TIME",
		"ORIGIN_GROUP", "TANDEM_SENT_ON", "TANDEM_SENT_ON_BY") ||
		f.property("PGROUP") && (f.step().How != transaction || f.rocket == "<"+out+">") ||
		f.property("DELAY") && f.kind == deadKind ||
		f.property("TRANSACTION_CHECK_TIMES") && f.kind != checkKind
}

func addedTraceContext(f finding) bool {
	return f.property("traceparent") && f.rocket == none
}

func deadLetterProperties(f finding) bool {
	if f.kind != deadKind || !f.consumer().byGRPC() {
		return false
	}
	return f.aspect == "reconsume times" && f.tandem == strconv.Itoa(int(f.consumer().Retries)+1) ||
		f.property("DLQ_ORIGIN_TOPIC", "RETRY_TOPIC") && f.tandem == "<"+in+">" ||
		f.property("DLQ_ORIGIN_MESSAGE_ID", "ORIGIN_MESSAGE_ID") && f.tandem == "the id of the send"
}

// askedFirst covers which of two instances is asked. Whether the decision arrives is a fact of its own.
func askedFirst(f finding) bool {
	return f.aspect == askedFact && f.scenario.Peer && f.rocket != none && f.tandem != none
}

// fewerDuplicates covers what follows from a transaction that RocketMQ has delivered more than once.
func fewerDuplicates(f finding) bool {
	if f.step().How != transaction || f.part != "" || f.tandem == none {
		return false
	}
	switch {
	case f.kind == deadKind:
		return f.tandem == "1" && f.rocket != none
	case f.kind == deliveryKind || f.kind == sendKind && f.who != "sender":
		return f.tandem == strings.Join(slices.Compact(strings.Split(f.rocket, ",")), ",")
	}
	return false
}

func keptFlag(f finding) bool {
	return f.aspect == "flag" && f.step().How == transaction && f.tandem == strconv.Itoa(int(f.step().Flag))
}

func uselessHandle(f finding) bool {
	return f.aspect == "recall handle" && f.who != "sender" && f.tandem == none
}

func lostWhenSentOn(f finding) bool {
	relay := f.scenario.Consumers[0]
	isRetried := relay.Kind == push && f.step().Fails > 0 && relay.Retries != 0
	// A classic consumer's copy is a half message of the first topic's producer group. RocketMQ's proxy files the check
	// under that group, and looks for a gRPC producer's answer under the topic of the copy.
	isCheckedByGRPC := f.scenario.Sender == grpc && !relay.byGRPC()
	if f.step().How != transaction || relay.Relay != "same" || !isRetried && !isCheckedByGRPC {
		return false
	}
	lost := f.onRocket.facts[subject{deliveryKind, f.scenario.Consumers[1].Name, f.label, ""}] == nil
	return lost && (f.consumer().Topic == out && f.aspect == attempts && f.tandem == "1" ||
		f.aspect == askedFact && f.who == "<"+out+">")
}

func betterCode(f finding) bool {
	return f.kind == sendKind && f.step().Limit == "size of a batch" && f.rocket == "code 1" && f.tandem == "code 13" ||
		f.aspect == "receive" && f.rocket == "code 50001" && f.tandem == "code 40010"
}

func oddFilter(f finding) bool {
	switch c := f.consumer(); c.Tags {
	case " * ":
		return f.rocket == none && f.kind != callKind
	case "||":
		return c.byGRPC() && (f.aspect == "start" && f.tandem == none ||
			f.aspect == "receive" && f.tandem == "code 40010")
	}
	return false
}

// lostAtTheLimit covers a large message that both servers have confirmed, and that RocketMQ could not store again.
func lostAtTheLimit(f finding) bool {
	st, c := f.step(), f.consumer()
	large := st.Size >= 4*mib-2000 || strings.HasPrefix(st.Properties["long"], "v{32")
	retried := st.Fails > 0 && slices.ContainsFunc(f.scenario.Consumers, func(c consumer) bool { return c.Retries > 0 })
	storedAgain := st.Timer != "" || st.Level > 0 || st.How == transaction || retried
	confirmed := f.onRocket.value(subject{sendKind, "sender", st.Label, ""}, result) == "OK"
	if !large || !storedAgain || !confirmed || !st.arrives() {
		return false
	}
	switch f.kind {
	case deliveryKind:
		// When the broker refuses a retry, the classic client sends it by itself, and without these properties.
		if c.Kind == push && f.part != "attempt 1" && f.property("ORIGIN_MESSAGE_ID", "TRAN_MSG") {
			return f.rocket == none
		}
		return f.part == "" && f.tandem == attemptsAt(c, st) &&
			(f.rocket == none || strings.HasPrefix(f.tandem, f.rocket))
	case deadKind:
		return f.aspect == times && f.rocket == none && f.tandem == "1"
	case sendKind:
		// A classic client's compression makes a random body larger, so its copy can exceed the limit of either server.
		outgrowsLimit := st.Noise && st.Size >= 4*mib-2000 && !c.byGRPC()
		return f.aspect == result && f.rocket == none && (f.tandem == "OK" || outgrowsLimit && f.tandem == "code 13")
	}
	return false
}

// refusedAtTheLimit is a send whose properties fit into a record, but not together with those that RocketMQ adds.
func refusedAtTheLimit(f finding) bool {
	st := f.step()
	refused := f.onRocket.value(subject{sendKind, "sender", st.Label, ""}, result) == "code 13"
	if !refused || !strings.HasPrefix(st.Properties["long"], "v{32") {
		return false
	}
	return f.kind == sendKind && f.aspect == result && f.tandem == "OK" ||
		f.kind == deliveryKind && f.part == "" && f.rocket == none && f.tandem == attemptsAt(f.consumer(), st)
}

// attemptsAt returns the attempts that a consumer makes at one delivery of a step's message.
func attemptsAt(c consumer, st step) string {
	if c.Failure == "gives up" {
		return "1"
	}
	return strings.Join([]string{"1", "2", "3"}[:1+min(st.Fails, int(c.Retries))], ",")
}

func keptDelay(f finding) bool {
	again := f.part != "attempt 1" || f.scenario.Consumers[0].Relay != "" // retried, or sent on with a level
	return f.property("TIMER_DELAY_SEC", "TIMER_DELAY_MS", "TIMER_DELIVER_MS") && f.rocket == none &&
		f.step().Timer != "" && again
}

// copiedFeature covers a retry or a dead letter that keeps its priority, or that names no light queue.
func copiedFeature(f finding) bool {
	if f.kind != deadKind && (f.kind != deliveryKind || f.part == "attempt 1") {
		return false
	}
	return f.property("_SYS_MSG_PRIORITY_") && f.rocket == none && f.step().Priority != nil &&
		f.tandem == strconv.Itoa(int(*f.step().Priority)) ||
		f.property("INNER_MULTI_DISPATCH", "INNER_MULTI_QUEUE_OFFSET") && f.tandem == none
}
