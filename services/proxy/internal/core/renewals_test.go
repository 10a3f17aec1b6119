package core

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyAReceiveThatFollowsAnEmptyAnswerAtOnceIsARenewal(t *testing.T) {
	var rs renewals
	key, otherQueue, now := renewalKey{keyOf(0, 0), 1}, renewalKey{keyOf(0, 0), 2}, time.Unix(1e9, 0)
	rs.expect(key, now)
	rs.expect(key, now)
	if rs.take(otherQueue, now) || !rs.take(key, now) || !rs.take(key, now) || rs.take(key, now) {
		t.Error("two empty answers in a queue are not followed by exactly two renewals in that queue")
	}
	rs.expect(key, now)
	rs.expect(otherQueue, now)
	if now = now.Add(renewedWithin); rs.take(key, now) {
		t.Error("a receive that may repeat a failed attempt counts as a renewal")
	}
	if rs.expect(key, now); len(rs.due) != 1 {
		t.Errorf("%d answers are kept, want only the last one", len(rs.due))
	}
}

// The core of this test has no broker group, so a poll would panic.
func TestARenewalLinesUpWithoutAPoll(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := &Core{o: Options{}, lines: lines{most: 100}}
		c.Waiting.Size = 1 << 20
		terms := Terms{Subscription: keyOf(0, 0).Subscription, ClientID: "0", AttemptID: "a"}
		for range inFront {
			c.lines.enter(new(place), keyOf(0, 0), false)
		}
		c.renewals.expect(renewalKey{keyOf(0, 0), 7}, time.Now())
		for range 3 {
			r := c.Admit(0, nil)
			r.Queue = 7
			_, first := r.Receive(t.Context(), terms, "", time.Minute)
			<-time.After(time.Minute)
			_, then := r.Receive(t.Context(), terms, "", time.Minute)
			if r.Done(); !errors.Is(first, ErrParked) || !errors.Is(then, ErrNoMessage) || c.Waiting.Used() != 0 {
				t.Fatalf("%v, then %v; %d bytes are held", first, then, c.Waiting.Used())
			}
		}
	})
}
