package parity

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
)

// The types of topics and of messages.
const normal, fifo, delay, transactional, mixed = "NORMAL", "FIFO", "DELAY", "TRANSACTION", "MIXED"

// dedupKey is the property by which a window knows a repeat.
const dedupKey = "DEDUP_KEY"

// generator builds one scenario. It chooses each feature by itself, and leaves out the combinations in which
// the outcome would depend on timing, or in which a window would meet a true repeat.
type generator struct {
	*rand.Rand
	scenario
}

// generate returns the scenario with this number of a seed.
func generate(seed uint64, number int) scenario {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, uint64(number)))}
	g.Type = oneOf(g, normal, fifo, delay, transactional, transactional, mixed, mixed, mixed)
	g.Queues, g.Window, g.LongNames = oneOf[int32](g, 1, 2, 4), g.chance(35), g.chance(4)
	g.Sender = oneOf(g, classic, classic, grpc)
	switch number % featureEvery {
	case featureEvery - 3:
		// The models take turns, so that a small sample has both.
		models := []string{exclusive, "", exclusive}
		g.addLiteMembers(models[number/featureEvery%len(models)])
		return g.scenario
	case featureEvery - 2:
		g.addPriorities()
		return g.scenario
	case featureEvery - 1:
		g.addLiteTopics()
		return g.scenario
	}
	if g.Type == transactional || g.Type == mixed {
		g.Checker = oneOf(g, "", "", "", "slow", "counts", throws, "hangs")
		g.Peer = g.Checker == throws || g.Checker == "hangs" || g.chance(20)
	}
	g.addConsumers()
	for range 2 + g.IntN(5) {
		g.addStep()
	}
	g.addRareStep()
	if c := &g.Consumers[0]; c.Kind == grpcSimple && g.chance(30) {
		c.Batch, c.InvisibleMs = 1, shortInvisible.Milliseconds()
	}
	return g.scenario
}

func (g *generator) chance(percent int) bool { return g.IntN(100) < percent }

func oneOf[T any](g *generator, choices ...T) T { return choices[g.IntN(len(choices))] }

// addConsumers adds a first consumer that gets every message, and perhaps one with a filter and one behind a relay.
func (g *generator) addConsumers() {
	first := g.newConsumer(in)
	if first.Kind != broadcast && g.chance(35) {
		first.Relay = "copy"
		if !first.byGRPC() {
			first.Relay = oneOf(g, "same", "same", "same", "copy", "later")
		}
	}
	if first.Relay == "later" {
		first.Retries, first.Failure = 0, ""
		if g.Type != normal && g.Type != delay { // each round would be checked, or lose its order
			first.Relay = "same"
		}
	}
	g.Consumers = append(g.Consumers, first)
	if first.Relay != "" {
		last := g.newConsumer(out)
		last.Retries, last.Failure = 0, ""
		g.Consumers = append(g.Consumers, last)
	}
	if g.chance(50) {
		g.Consumers = append(g.Consumers, g.filtered(g.newConsumer(in)))
	}
}

func (g *generator) newConsumer(topic string) consumer {
	c := consumer{Name: fmt.Sprint("c", len(g.Consumers)), Topic: topic, Tags: "*", Late: g.chance(15)}
	c.Kind = oneOf(g, push, push, push, orderly, broadcast, pull, grpcPush, grpcPush, grpcSimple)
	if g.Type == fifo && topic == in || g.chance(5) {
		c.Kind = oneOf(g, orderly, grpcFIFO)
	}
	c.Batch = oneOf(g, 1, 16, 32, 32, 33, 1024)
	if c.Kind == grpcSimple {
		c.InvisibleMs = oneOf[int64](g, 60_000, 60_000, 12*hour)
	}
	if c.Kind != broadcast && c.Kind != pull && g.chance(50) {
		c.Retries = 1 + g.Int32N(2)
		switch c.Kind {
		case push:
			c.Failure = oneOf(g, "", "", throws, "gives up")
		case orderly, grpcPush, grpcFIFO:
			c.Failure = oneOf(g, "", throws)
		}
	}
	return c
}

// filtered gives a consumer a filter. Unless the consumer is deaf, that lets the first message of Play.java pass.
func (g *generator) filtered(c consumer) consumer {
	switch n := g.IntN(100); {
	case n < 35:
		c.Tags = oneOf(g, "a", "a || b", "a||c", " a ||  b || ", "a || Aa", "a || 标签", "a || t{5000}")
	case n < 85:
		c.Tags, c.SQL = "", "hello = 'yes' OR ("+g.condition(2)+")"
	case n < 90:
		c.Deaf, c.Tags = true, oneOf(g, "a|b", "||", "b", "a || *", " * ")
	case n < 95 || c.Kind != grpcSimple:
		c.Deaf, c.Tags, c.SQL = true, "", oneOf(g, "n >", "n LIKE 'a%'", "n = 1 AND", "1 = 1", "n IN (1, 2)", "n")
	default:
		c.Deaf, c.InvisibleMs = true, oneOf[int64](g, 9_999, 12*hour+1)
	}
	return c
}

// condition returns an SQL92 condition on the properties that newStep sets.
func (g *generator) condition(depth int) string {
	if depth > 0 && g.chance(55) {
		form := oneOf(g, "(%s) AND (%s)", "(%s) OR (%s)", "NOT (%s) OR (%s)")
		return fmt.Sprintf(form, g.condition(depth-1), g.condition(depth-1))
	}
	if g.chance(40) {
		return fmt.Sprint("n ", oneOf(g, "=", "<>", "<", "<=", ">", ">="), " ", oneOf(g, "3", "5", "4.5", "-1"))
	}
	return oneOf(g, "n BETWEEN 2 AND 6", "n NOT BETWEEN 2 AND 6", "n IS NULL", "n = '3'", "colour IS NOT NULL",
		"colour = 'red'", "colour <> 'red'", "colour IN ('red', 'blue')", "colour NOT IN ('red')", "colour > 3",
		"colour CONTAINS 'e'", "colour STARTSWITH 'r'", "colour NOT ENDSWITH 'd'", "TAGS = 'b'", "TAGS IN ('a', 'c')",
		"urgent = TRUE", "missing = 1", "colour <> 'v{70000}'", "({150}n > 3){150}")
}

func (g *generator) newStep() step {
	st := step{Label: fmt.Sprint("m", len(g.Steps)), How: plainly, Topic: in, Properties: map[string]string{}}
	st.Tag = oneOf(g, "", "a", "a", "b", "c", "BB", "标签") // BB has the hash of Aa
	st.Keys = oneOf(g, nil, []string{"k1"}, []string{"k1", "k2"})
	for _, p := range [][]string{
		{"n", "1", "3", "5", "7", "4.5", "x"}, {"colour", "red", "blue", "grün"}, {"urgent", "true"},
	} {
		if g.chance(55) {
			st.Properties[p[0]] = oneOf(g, p[1:]...)
		}
	}
	if g.chance(25) && g.Consumers[0].Relay != "later" {
		st.Properties[dedupKey] = "key-" + st.Label
	}
	st.Size, st.Noise = oneOf(g, 0, 0, 100, 100, 5000), g.chance(20)
	if g.Sender == classic {
		st.Flag = oneOf[int32](g, 0, 0, 7, -1)
	}
	if slices.ContainsFunc(g.Consumers, func(c consumer) bool { return c.Retries > 0 }) {
		st.Fails = oneOf(g, 0, 0, 1, 2, 3)
	}
	st.WorkMs = oneOf[int64](g, 0, 0, 0, 0, 0, 0, 700)
	return st
}

// addStep adds a send, and perhaps a second one of the same object.
func (g *generator) addStep() {
	st, kind := g.newStep(), g.Type
	if kind == mixed || g.chance(4) && g.Consumers[0].Relay != "later" {
		kind = oneOf(g, normal, fifo, delay, transactional)
	}
	switch kind {
	case normal:
		st.How = oneOf(g, plainly, async)
		if g.Sender == classic {
			st.How = oneOf(g, plainly, plainly, async, oneway, batch)
		}
		if st.How == batch {
			st.Count = 1 + g.IntN(4)
			delete(st.Properties, dedupKey)
		}
	case fifo:
		st.OrderKey = oneOf(g, "o1", "o1", "o2")
	case delay:
		g.delay(&st)
	case transactional:
		g.transact(&st)
	}
	if g.chance(22) {
		g.nearLimit(&st)
	}
	g.Steps = append(g.Steps, st)
	if st.Limit == "" && g.chance(30) {
		g.sendAgain(st)
	}
}

func (g *generator) delay(st *step) {
	st.Timer, st.DelayMs = "at", oneOf[int64](g, 2000, 3000, 4000)
	switch n := g.IntN(100); {
	case n < 25:
		st.DelayMs, st.Cancel = 8000, "recall"
		if g.Sender == classic {
			st.Cancel = oneOf(g, "recall", "key")
		}
	case g.Sender == grpc:
	case n < 50:
		st.Timer, st.DelayMs, st.Level = "", 0, oneOf(g, 1, 2, 18)
	default:
		st.Timer = oneOf(g, "ms", "seconds")
	}
	if st.Timer == "at" && st.Cancel == "" {
		st.DelayMs += 4000 // even a slow send arrives before that time, so the message waits on both servers
	}
}

func (g *generator) transact(st *step) {
	st.How, st.Truth = transaction, oneOf(g, commit, commit, rollback)
	st.Local = oneOf(g, st.Truth, st.Truth, st.Truth, unknown, unknown, throws)
	switch {
	case st.Local != st.Truth:
		if g.Checker == "" || g.Checker == "counts" {
			st.Unknowns = oneOf(g, 0, 0, 1, 2)
		}
	case g.Checker != "hangs" && g.chance(25):
		st.Slow, st.Early = true, oneOf(g, "", rollback)
	}
}

// sendAgain sends the object of a step a second time, with or without a change.
func (g *generator) sendAgain(first step) {
	// A client may still read the object of a send that has no answer.
	if first.How == batch || first.How == oneway || first.Cancel != "" || first.checked() || first.Timer == "at" {
		return
	}
	st := first
	st.Again, st.Properties = first.Label, maps.Clone(first.Properties)
	_, keyed := st.Properties[dedupKey]
	change := oneOf(g, "nothing", "body", "keys", "property")
	if g.Sender == grpc {
		change = "nothing"
	}
	if first.How == transaction {
		st.Local, st.Truth = commit, commit
		if first.Truth == commit || first.Fails > 0 {
			change = "body" // two deliveries of one body could not be distinguished from a duplicate
		}
	}
	switch change {
	case "body":
		st.Label = fmt.Sprint("m", len(g.Steps))
	case "keys":
		st.Keys = []string{"other"}
	case "property":
		st.Properties["round"] = "2"
	}
	repeat := first.Truth != rollback && (keyed || g.Sender == classic && change == "nothing")
	// A window would rightly drop a repeat. A relay that sends later counts its rounds by the body, so each body
	// may come only once.
	if g.Window && repeat || change != "body" && g.Consumers[0].Relay == "later" {
		return
	}
	g.Steps = append(g.Steps, st)
}

// addRareStep adds, to few scenarios, a step that takes long or much CPU.
func (g *generator) addRareStep() {
	st, first := g.newStep(), g.Consumers[0]
	st.Fails, st.WorkMs = 0, 0
	plain := g.Sender == classic || g.Type == normal || g.Type == mixed
	cheap := !slices.ContainsFunc(g.Consumers, func(c consumer) bool {
		return c.byGRPC() || c.Relay != "" || c.Batch < bulk
	})
	switch {
	case cheap && g.Sender == classic && g.chance(20):
		st.How, st.Count, st.Limit = batch, oneOf(g, 1024, 4096, 4097, 4097, 10_000), "messages in a batch"
		st.Size, st.Properties = 0, nil
	case first.Kind == grpcPush && len(g.Consumers) == 1 && plain && g.chance(20):
		st.WorkMs, st.Limit = (consumeTimeout + consumeTimeout/4).Milliseconds(), "time of a listener"
	case g.Type == transactional && g.Checker == "" && g.chance(12):
		st.How, st.Local, st.Truth, st.Limit = transaction, unknown, unknown, "number of checks"
	default:
		return
	}
	g.Steps = append(g.Steps, st)
}
