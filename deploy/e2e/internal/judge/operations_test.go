package judge

import (
	"testing"
	"time"
)

func TestDeletedTopic(t *testing.T) {
	recreate := func(s story) {
		s.pass(1, complete)
		s.DeleteTopic(m.Topic)()
		s.pass(20, complete)
	}
	tell(t, "", map[string]func(story){"an old message never comes": func(s story) {
		s.send(m)
		recreate(s)
	}})
	tell(t, Skipped, map[string]func(story){"a new message never comes": func(s story) {
		recreate(s)
		s.send(m)
	}})
	tell(t, "", map[string]func(story){"the backlog comes": func(s story) {
		s.send(m)
		recreate(s)
		s.Receive(Handout{ID: m.ID, Asked: time.Now()})
	}})
	tell(t, OldMessage, map[string]func(story){"an old message comes again": func(s story) {
		s.send(m)
		s.consume(m.ID)
		s.pass(60, complete)
		recreate(s)
		s.Receive(Handout{ID: m.ID, Asked: time.Now()})
	}})
	comesAgainAfter := func(events func(story)) func(story) {
		return func(s story) {
			s.send(m)
			s.consume(m.ID)
			events(s)
			s.pass(60, complete)
			recreate(s)
			s.Receive(Handout{ID: m.ID, Asked: time.Now()})
		}
	}
	loseAck := func(s story) { s.Risk(broker, s.began); s.pass(1, complete) }
	tell(t, "", map[string]func(story){"a restore has lost the acknowledgement": comesAgainAfter(loseAck)})
	tell(t, OldMessage, map[string]func(story){
		"consumed again since": comesAgainAfter(func(s story) { loseAck(s); s.consume(m.ID) }),
		"a much later restore": comesAgainAfter(func(s story) { s.pass(60, complete); s.Risk(broker, time.Now()) }),
	})
}

func TestResendLost(t *testing.T) {
	resend := func(s story) {
		s.send(m)
		s.Deliver(m.ID, true)
		s.Dead[m.ID] = true
		s.pass(1, complete)
		s.Resend(m.ID, time.Now())
		s.store("a", Record{ID: m.ID, Topic: "%RETRY%t", Retry: true})
	}
	tell(t, ResendLost, map[string]func(story){"it does not come": resend})
	tell(t, "", map[string]func(story){
		"it comes": func(s story) {
			resend(s)
			s.consume(m.ID)
		},
		"retention removes the copy": func(s story) {
			resend(s)
			s.SeeLog(broker, "a", 2, nil)
		},
	})
}

func TestDrainedTooSoon(t *testing.T) {
	send, consume := func(s story) { s.send(m) }, func(s story) { s.consume(m.ID) }
	drain := func(s story) { s.Drain(broker) }
	inTurn := func(steps ...func(story)) func(story) {
		return func(s story) {
			for _, step := range steps {
				step(s)
				s.pass(1, complete)
			}
		}
	}
	tell(t, "", map[string]func(story){"all is consumed": inTurn(send, consume, drain)})
	tell(t, DrainedTooSoon, map[string]func(story){
		"a message waits":       inTurn(send, drain, consume),
		"a later send is taken": inTurn(drain, send, consume),
	})
}
