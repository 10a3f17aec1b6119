package main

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
	{"Properties of gRPC dead letters", deadLetterProperties},
	{"A timed message that is sent on", uselessHandle},
	{"Who is asked first", askedFirst},
	{"One delivery for each commit", fewerDuplicates},
	{"The flag of a checked transaction", keptFlag},
	{"A retried transaction that is sent on", retriedAndSentOn},
	{"Filters that RocketMQ does not understand", oddFilter},
	{"Messages near the limits of size", lostAtTheLimit},
	{"The delay of a retried message", keptDelay},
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
		"ORIGIN_GROUP", "TANDEM_SENT_ON") ||
		f.property("PGROUP") && (f.step().How != transaction || f.rocket == "<"+out+">") ||
		f.property("DELAY") && f.kind == deadKind ||
		f.property("TRANSACTION_CHECK_TIMES") && f.kind != checkKind
}

func deadLetterProperties(f finding) bool {
	return f.kind == deadKind && f.consumer().byGRPC() && (f.aspect == "reconsume times" ||
		f.property("DLQ_ORIGIN_MESSAGE_ID", "DLQ_ORIGIN_TOPIC", "ORIGIN_MESSAGE_ID", "RETRY_TOPIC") && f.tandem != none)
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

func retriedAndSentOn(f finding) bool {
	relay := f.scenario.Consumers[0]
	return f.step().How == transaction && f.step().Fails > 0 && relay.Retries > 0 && relay.Relay == "same" &&
		f.rocket == none && (f.consumer().Topic == out && f.aspect == attempts && f.tandem == "1" ||
		f.aspect == askedFact && f.who == "<"+out+">")
}

func betterCode(f finding) bool {
	return f.kind == sendKind && f.step().Limit == "size of a batch" && f.rocket == "code 1" && f.tandem == "code 13"
}

func oddFilter(f finding) bool {
	tags := f.consumer().Tags
	return (tags == " * " || tags == "||") &&
		(f.rocket == none && f.kind != callKind || f.aspect == "start" && f.tandem == none)
}

// lostAtTheLimit covers a message that only Tandem delivers after both servers have confirmed it.
func lostAtTheLimit(f finding) bool {
	st := f.step()
	large := st.Limit == "size of classic properties" || st.Limit == "size of a body" && st.Size > 3*mib
	confirmed := f.onRocket.value(subject{sendKind, "sender", st.Label, ""}, result) == "OK"
	return large && confirmed && st.arrives() && f.part == "" && f.kind != callKind &&
		(f.rocket == none ||
			f.aspect == attempts && f.rocket == "1" && strings.HasPrefix(f.tandem, "1,2") && st.Fails > 0)
}

func keptDelay(f finding) bool {
	return f.property("TIMER_DELAY_SEC", "TIMER_DELAY_MS", "TIMER_DELIVER_MS") &&
		f.rocket == none && f.step().Timer != ""
}
