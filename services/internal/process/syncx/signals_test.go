package syncx

import "testing"

func TestWakeupsDoNotPileUp(t *testing.T) {
	w := NewWakeup()
	w.Send()
	w.Send()
	if len(w) != 1 {
		t.Fatalf("%d wake-ups are pending, want 1", len(w))
	}
}

func TestAnEventMayBeFiredTwice(t *testing.T) {
	e := NewEvent()
	if IsClosed(e.Done()) {
		t.Fatal("a new event has happened")
	}
	e.Fire()
	e.Fire()
	if !IsClosed(e.Done()) {
		t.Fatal("a fired event has not happened")
	}
}

func TestABroadcastWakesOnlyEarlierWaiters(t *testing.T) {
	var b Broadcast
	first, second := b.Next(), b.Next()
	b.Fire()
	if !IsClosed(first) || !IsClosed(second) || IsClosed(b.Next()) {
		t.Fatal("Fire must wake both earlier waiters, and no later one")
	}
}
