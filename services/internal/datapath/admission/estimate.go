package admission

import "time"

const (
	// period is the shortest time over which a rate is measured.
	period = 250 * time.Millisecond
	// longWait is the length of a queue, as time at its rate, that no pipeline over a long link explains.
	longWait = 3 * period
	// speedUp is the growth of the rate from one period to the next at which a stage still gathers speed, as TCP does
	// on a long link.
	speedUp = 1.3
	// kept is the weight of the earlier periods in the rate.
	kept = 0.75
	// maxPatience bounds the time that a send is taken to have. A storage lets it wait no longer by default.
	maxPatience = 5 * time.Second
	// maxExcess bounds the memory of an overload, as time at the stage's rate.
	maxExcess = maxPatience + time.Second
)

// observation is what a queue has seen in one period. Work is counted in the queue's unit.
type observation struct {
	took time.Duration
	// before and after are the work that was under way when the period began and ended, or 0 up to the queue's floor.
	before, after int64
	// done was carried out in time. lost was refused, or has run out of time.
	done, lost int64
	// heldBack says that senders have waited outside of the queue, so that its length understates the load.
	heldBack bool
}

// estimate is what is known of a stage. The zero value knows nothing.
type estimate struct {
	known bool
	// rate is the work that the stage does each second.
	rate float64
	// excess is the lost work that the stage has not had the spare time for since. It would still be in the queue if
	// nothing had been refused.
	excess float64

	work, seconds float64       // are fading sums over the periods in which work waited.
	lastTook      time.Duration // is the length of the last period.
	// lastRate is the rate of the last period if its queue was long, and wasLong says that.
	lastRate float64
	wasLong  bool
}

// after returns the estimate at the end of a period.
func (e estimate) after(o observation) estimate {
	seconds, done := o.took.Seconds(), float64(o.done)
	waiting := float64(min(o.before, o.after))
	// One pause says nothing about the rate. Pauses in a row are the pace of the stage.
	paused := waiting > 0 && o.took > 2*max(period, e.lastTook)
	e.lastTook = o.took
	rate := done / seconds
	switch {
	case paused:
		e.wasLong = false
		return e
	case !e.known:
		long := waiting > 0 && (o.heldBack || waiting > rate*longWait.Seconds())
		if long && e.wasLong && rate <= e.lastRate*speedUp {
			return estimate{known: true, rate: max(rate, e.lastRate), work: done, seconds: seconds, lastTook: o.took}
		}
		return estimate{lastTook: o.took, lastRate: rate, wasLong: long}
	}
	// Only a stage that has had enough to do shows its rate. Another one has had spare time.
	busy := waiting > 0 && (o.heldBack || o.lost > o.done/10 || waiting > rate*2*period.Seconds())
	if e.excess += float64(o.lost); busy {
		e.work, e.seconds = e.work*kept+done, e.seconds*kept+seconds
		e.rate = max(rate, e.work/e.seconds)
		return e
	}
	e.rate = max(e.rate, rate)
	spare := e.rate*seconds - done
	if e.excess = min(e.excess, e.rate*maxExcess.Seconds()) - spare; e.excess <= 0 {
		return estimate{lastTook: o.took}
	}
	return e
}

// inTime reports whether a send that arrives behind so much work would be done in its time, even if no earlier send had
// been refused.
func (e estimate) inTime(underWay int64, timeLeft time.Duration) bool {
	return !e.known || float64(underWay)+e.excess <= e.rate*min(timeLeft, maxPatience).Seconds()
}

// workIn returns the work that the stage does in a time.
func (e estimate) workIn(d time.Duration) int64 { return int64(e.rate * d.Seconds()) }
