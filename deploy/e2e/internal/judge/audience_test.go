package judge

import (
	"testing"
	"time"
)

func TestAudiences(t *testing.T) {
	send := func(s story) { s.send(m); s.consume(m.ID); s.pass(1, complete) }
	earliest := func(s story) *Audience { return s.EarliestGroup("g", m.Topic, time.Now()) }
	tell(t, Skipped, map[string]func(story){
		"a broadcaster":               func(s story) { s.Broadcaster("b", m.Topic); send(s) },
		"a broadcaster, after a risk": func(s story) { s.Broadcaster("b", m.Topic); send(s); s.Risk(broker, s.began) },
		"a new group":                 func(s story) { send(s); earliest(s) },
	})
	tell(t, "", map[string]func(story){
		"it has come":       func(s story) { send(s); s.Broadcaster("b", m.Topic).Deliver(m.ID) },
		"of another topic":  func(s story) { send(s); s.Broadcaster("b", "other") },
		"it was truncated":  func(s story) { s.Broadcaster("b", m.Topic); send(s); s.prevail("b"); clear(s.Copies) },
		"it was removed":    func(s story) { s.Broadcaster("b", m.Topic); send(s); s.Removed[m.ID] = Removal{} },
		"a later message":   func(s story) { earliest(s); s.pass(1, complete); send(s) },
		"the group at risk": func(s story) { send(s); earliest(s); s.Risk(broker, time.Now()) },
	})
}
