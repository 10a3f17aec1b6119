package syncx

import "sync"

// Wakeup tells the goroutine that receives from it to look again. It must be made by NewWakeup.
type Wakeup chan struct{}

// NewWakeup returns a Wakeup on which nothing is pending.
func NewWakeup() Wakeup { return make(Wakeup, 1) }

// Send ends the receiver's current wait, or else its next one. It never blocks.
func (w Wakeup) Send() {
	select {
	case w <- struct{}{}:
	default:
	}
}

// Event is something that happens once. It must be made by NewEvent.
type Event struct {
	done chan struct{}
	once sync.Once
}

// NewEvent returns an event that has not happened yet.
func NewEvent() *Event { return &Event{done: make(chan struct{})} }

// Fire lets the event happen. Further calls do nothing.
func (e *Event) Fire() { e.once.Do(func() { close(e.done) }) }

// Done returns a channel that is closed when the event has happened.
func (e *Event) Done() <-chan struct{} { return e.done }

// Broadcast wakes the goroutines that wait for the next change. Its zero value is ready for use, and the lock of its
// owner must guard it.
type Broadcast struct{ next chan struct{} }

// Next returns a channel that the next call of Fire closes.
func (b *Broadcast) Next() <-chan struct{} {
	if b.next == nil {
		b.next = make(chan struct{})
	}
	return b.next
}

// Fire wakes all goroutines that have called Next since the last call of Fire.
func (b *Broadcast) Fire() {
	if b.next != nil {
		close(b.next)
		b.next = nil
	}
}

// IsClosed reports whether a channel, on which nothing is ever sent, is closed.
func IsClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}
