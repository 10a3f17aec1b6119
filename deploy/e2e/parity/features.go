package parity

import (
	"fmt"
	"math"
	"slices"
)

// The types of topics for priority messages and for lite topics.
const priority, lite = "PRIORITY", "LITE"

// The models of lite groups other than the default, which is shared.
const exclusive, wildcard = "Exclusive", "wildcard"

// featureEvery is among how many scenarios one has priorities, one has lite topics, and one has a lite group with
// several members.
const featureEvery = 12

// liteTopics are those that a sender uses. The first message of Play.java has a further one.
var liteTopics = []string{"a", "b", "c-1_x"}

// addPriorities makes a scenario of priority messages. Its last consumer starts when all messages wait, so the order of
// its deliveries is certain.
func (g *generator) addPriorities() {
	g.Type, g.Window = priority, false
	g.Consumers = append(g.Consumers, g.newConsumer(in))
	if g.chance(30) {
		g.Consumers = append(g.Consumers, g.filtered(g.newConsumer(in)))
	}
	last := consumer{Name: fmt.Sprint("c", len(g.Consumers)), Kind: grpcSimple, Topic: in, Tags: "*", Late: true}
	last.Batch, last.InvisibleMs, last.ByPriority = oneOf(g, 1, 3, 32), 60_000, true
	g.Consumers = append(g.Consumers, last)
	for range 3 + g.IntN(5) {
		st := g.newStep()
		st.How, st.Priority = oneOf(g, plainly, async), new(oneOf[int32](g, 0, 0, 1, 2, 3, 100))
		if g.Sender == grpc && g.chance(5) {
			st.Priority = nil
		}
		g.Steps = append(g.Steps, st)
	}
}

// addLiteTopics makes a scenario of lite topics. The first consumer has subscribed to all of them.
func (g *generator) addLiteTopics() {
	g.Type = lite
	g.Consumers = append(g.Consumers, g.newLiteConsumer(liteTopics, oneOf(g, "", "", exclusive, wildcard)))
	if g.chance(60) {
		some := slices.DeleteFunc(slices.Clone(liteTopics), func(string) bool { return g.chance(50) })
		g.Consumers = append(g.Consumers, g.newLiteConsumer(some, oneOf(g, "", exclusive)))
	}
	if g.chance(50) {
		g.Consumers = append(g.Consumers, g.newConsumer(in))
	}
	for range 3 + g.IntN(5) {
		st := g.newStep()
		st.How, st.LiteTopic = oneOf(g, plainly, async), oneOf(g, liteTopics...)
		if g.Sender == grpc && g.chance(10) {
			st.LiteTopic = oneOf(g, "", "a.b", "n{65}", "标签")
		}
		if !slices.ContainsFunc(g.Steps, func(earlier step) bool { return earlier.LiteTopic == st.LiteTopic }) {
			st.Fails = min(st.Fails, g.failuresWithoutCopy())
		}
		g.Steps = append(g.Steps, st)
	}
}

// failuresWithoutCopy returns how often a message can fail before any consumer has it stored again. RocketMQ would
// append the copy of a lite topic's first message to that lite topic, without end. A lite consumer retries by itself.
func (g *generator) failuresWithoutCopy() int {
	most := math.MaxInt
	for _, c := range g.Consumers {
		switch {
		case c.Retries == 0: // Its listener never fails.
		case c.Kind == grpcLite:
			most = min(most, int(c.Retries))
		default:
			return 0
		}
	}
	return most
}

func (g *generator) newLiteConsumer(names []string, model string) consumer {
	c := consumer{Name: fmt.Sprint("c", len(g.Consumers)), Kind: grpcLite, Topic: in, Batch: 32, Model: model}
	if model != wildcard {
		c.LiteTopics, c.Late = names, g.chance(30)
	}
	if g.chance(50) {
		c.Retries, c.Failure = 1+g.Int32N(2), oneOf(g, "", throws)
	}
	return c
}

// groupAttributes returns the attributes of a consumer's group that make it a lite group of a topic.
func (c consumer) groupAttributes(topic string) map[string]string {
	if c.Kind != grpcLite {
		return nil
	}
	attributes := map[string]string{"lite.bind.topic": topic}
	switch c.Model {
	case exclusive:
		attributes["lite.sub.model"] = exclusive
	case wildcard:
		attributes["lite.sub.wildcard"] = "true"
	}
	if c.RewindsAt != "" {
		attributes[c.RewindsAt] = "true"
	}
	return attributes
}

// orderOf names the sequence in which a step's message has a certain place at the consumer; "": none.
func (c consumer) orderOf(st step) string {
	switch {
	case c.Kind == grpcLite:
		return st.LiteTopic
	case c.ByPriority:
		return "priorities"
	case c.ordered() && c.Topic == in:
		return st.OrderKey
	}
	return ""
}
