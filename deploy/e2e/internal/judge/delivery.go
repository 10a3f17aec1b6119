package judge

import "time"

// Handout is a message in the answer to a receive or a pull. The checks leave out what a harness does not know.
type Handout struct {
	ID string
	// Member is the client id of the consumer.
	Member string
	// Release counts the rollouts that have widened the member's filter.
	Release int
	// Attempt is what the cluster says, counted from 1.
	Attempt int
	// Asked is when the receive or the pull began.
	Asked time.Time
	// Call distinguishes the receives that a member has begun at the same moment.
	Call int64
	// Until is when the invisible time of a simple consumer ends at the earliest. It is zero for other consumers.
	Until time.Time
	// Offset, in its queue or lite topic, and Stored identify the copy of the message. QueueID decides between copies
	// for which both are equal, as after a producer's quick retry in another queue.
	Offset  int64
	Stored  time.Time
	QueueID int32
}

// Delivery is what a member does with a message that it has received. The history's lock guards its fields.
type Delivery struct {
	history *History
	message *message
	handout Handout

	received time.Time
	number   int       // among the deliveries that have reached a listener
	at       time.Time // when the listener began
	ended    time.Time // zero: the listener still works, or its member has crashed
	failed   bool      // the listener has not succeeded, or not yet
	acked    time.Time // when an acknowledgement was answered with OK
}

// Receive notes that a client has got a message, which may never reach its listener. A client notes the messages of an
// answer in their order.
func (h *History) Receive(handout Handout) *Delivery {
	defer h.lock()()
	d := &Delivery{history: h, message: h.byID[handout.ID], handout: handout, received: time.Now()}
	d.message.handouts = append(d.message.handouts, d)
	h.handouts = append(h.handouts, d)
	return d
}

// Begin notes that the listener begins its work. A client that retries by itself calls Begin again.
func (d *Delivery) Begin() {
	defer d.history.lock()()
	for i, earlier := range d.message.deliveries {
		if earlier == d {
			d.message.deliveries[i] = new(*d)
		}
	}
	d.history.delivered++
	d.number, d.at, d.ended, d.failed = d.history.delivered, time.Now(), time.Time{}, true
	d.message.deliveries = append(d.message.deliveries, d)
}

// End notes that the listener has returned.
func (d *Delivery) End(failed bool) {
	defer d.history.lock()()
	d.ended, d.failed = time.Now(), failed
}

// Acked notes that the acknowledgement was answered with OK.
func (d *Delivery) Acked() {
	defer d.history.lock()()
	d.acked = time.Now()
}

// Deliver notes a delivery whose listener takes no time. acked notes the OK to its acknowledgement.
func (h *History) Deliver(id string, failed bool) (acked func()) {
	d := h.Receive(Handout{ID: id})
	d.Begin()
	d.End(failed)
	return d.Acked
}

// Away notes that from now on, for some time, the group of a topic may leave messages waiting by its own doing: it is
// absent or slow, or a member has joined, left or crashed.
func (h *History) Away(topic string, lasts time.Duration) {
	defer h.lock()()
	h.absences[topic] = append(h.absences[topic], period{time.Now(), time.Now().Add(lasts)})
}

// Miss notes that a receive of a topic's group has ended without an answer, which may have had messages.
func (h *History) Miss(topic string, asked time.Time) {
	defer h.lock()()
	h.misses[topic] = append(h.misses[topic], period{asked, time.Now()})
}

func (d *Delivery) sameAnswer(other *Delivery) bool {
	a, b := d.handout, other.handout
	return a.Member == b.Member && a.Asked.Equal(b.Asked) && a.Call == b.Call
}

// accepts reports whether the filter of the member that has got the delivery accepts a message.
func (d *Delivery) accepts(m *message) bool { return !m.Unwanted && m.Release <= d.handout.Release }

// expiredBy reports whether the invisible time of a simple consumer's message may be over at a time.
func (d *Delivery) expiredBy(t time.Time) bool {
	return !d.handout.Until.IsZero() && !t.Before(d.handout.Until)
}
