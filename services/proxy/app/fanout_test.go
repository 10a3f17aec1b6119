package app

import (
	"fmt"
	"testing"
)

func TestEachGroupThatAMessageWakesGetsItAndIsCounted(t *testing.T) {
	t.Parallel()
	const groups = 8
	r := newRig(t, "NORMAL")
	c := r.classic()
	name := func(i int) string { return fmt.Sprint(r.name.GetName(), "-", i) }
	var answers []func() reply
	for i := range groups {
		answers = append(answers, c.begin(11, with(pullFields(0, long), "consumerGroup", name(i)), ""))
	}
	r.awaitGauge("proxy_waiting_memory", func(held float64) bool { return held >= groups<<10 })
	c.put("x", "a=b")
	for i, answer := range answers {
		got := c.records(answer())
		if len(got) != 1 || string(got[0].Body) != "x" || property(got[0], "a") != "b" {
			t.Fatalf("%s has got %v", name(i), got)
		}
		// The proxy reports later what it has served from records that the storage has pushed.
		r.must(r.broker.Await(r.ctx(), "the count of "+name(i), func() bool { return r.readAt(0, name(i)) > 0 }))
		if n := r.readAt(0, name(i)); n != 1 {
			t.Errorf("%d messages are counted for %s", n, name(i))
		}
	}
}
