package admission

import "time"

const (
	// period is the shortest time over which a rate is measured.
	period = 250 * time.Millisecond
	// longWait is the length of a queue, as time at its rate, that no pipeline over a long link explains. A stage
	// with a short target has no such pipeline, and its queue is long at longTargets times that target.
	longWait, longTargets = 3 * period, 4
	// longPause is a time without progress that is taken for a standstill, unless the stage is always that slow.
	longPause = time.Second
	// speedUp is the growth of the rate from one period to the next at which a stage still gathers speed, as TCP does
	// on a long link.
	speedUp = 1.3
	// maxSpeedUpTime is for how long a queue may be long without a known rate. Its first sends are then about to run out of time.
	maxSpeedUpTime = 2 * time.Second
	// periodsToKnow is how many periods need a long and growing queue before their rate is believed.
	periodsToKnow = 3
	// These are the weights of the earlier periods in the recent rate and in the usual rate.
	keptRecently, keptUsually = 0.75, 0.95
	// doubt is the time of a measurement that the stage may have lost to a hiccup. A needless refusal loses a send,
	// whereas a needless admission only delays its refusal.
	doubt = period / 2
	// maxPatience bounds the time that a send is taken to have. A storage lets it wait no longer by default.
	maxPatience = 5 * time.Second
	// maxExcess bounds the memory of an overload, as time at the stage's rate.
	maxExcess = maxPatience + time.Second
	// trialEvery is for how long an overloaded stage keeps its queue short, before it tries whether a longer one takes
	// all sends.
	trialEvery = 5 * time.Second
)

// observation is what a queue has seen in one period. Work is counted in the queue's unit.
type observation struct {
	took time.Duration
	// target is the queue's target.
	target time.Duration
	// before and after are the work that was under way when the period began and ended, or 0 up to the queue's floor.
	before, after int64
	// done was carried out in time. lost was refused, or has run out of time.
	done, lost int64
	// largest is the work of the largest send that has entered.
	largest int64
	// heldBack says that senders have waited outside of the queue, so that its length understates the load.
	heldBack bool
}

// mean is a rate in which earlier periods fade.
type mean struct{ work, seconds float64 }

func (m mean) with(o observation, kept float64) mean {
	return mean{m.work*kept + float64(o.done), m.seconds*kept + o.took.Seconds()}
}

func (m mean) rate() float64 { return m.work / m.seconds }

// estimate is what is known of a stage. The zero value knows nothing.
type estimate struct {
	// longPeriods counts the periods that have had a long and growing queue, until the rate is known.
	longPeriods int
	longFor     time.Duration // is for how long the queue has been long.
	// recent and usual are the work that the stage does each second while work waits for it.
	recent, usual mean
	// excess is the lost work that the stage has not had the spare time for since. It would still be in the queue if
	// nothing had been refused.
	excess float64
	// largest is the work of the largest send. Progress shows only in whole sends, so any measure may lack that much.
	largest int64
	// isStepwise says that work has waited for two periods without progress, as before a slow flush.
	isStepwise bool

	lastTook time.Duration
	lastRate float64
}

func (e estimate) isKnown() bool { return e.longPeriods >= periodsToKnow }

// after returns the estimate at the end of a period.
func (e estimate) after(o observation) estimate {
	rate, waiting := float64(o.done)/o.took.Seconds(), float64(min(o.before, o.after))
	// One pause says nothing about the rate. Pauses in a row are the pace of the stage.
	paused, faster := waiting > 0 && o.took > max(longPause, 2*e.lastTook), rate > e.lastRate*speedUp
	e.lastTook, e.lastRate, e.largest = o.took, rate, max(e.largest, o.largest)
	e.isStepwise = e.isStepwise || waiting > 0 && o.took > 2*period
	unknown := estimate{lastTook: o.took, lastRate: rate}
	switch {
	case paused:
		return e
	case !e.isKnown():
		if waiting == 0 || !o.heldBack && waiting <= rate*min(longWait, longTargets*o.target).Seconds() {
			return unknown
		}
		return e.learning(o, faster)
	}
	// Only a stage that has had enough to do shows its rate. Another one has had spare time.
	e.excess += float64(o.lost)
	if waiting > 0 && (o.heldBack || o.lost > o.done/10 || waiting > rate*2*period.Seconds()) {
		return e.measured(o)
	}
	if rate > e.bestRate() {
		e = e.measured(o)
	}
	spare := max(e.bestRate()-rate, 0) * o.took.Seconds()
	if e.excess = min(e.excess, e.bestRate()*maxExcess.Seconds()) - spare; e.excess <= 0 {
		return unknown
	}
	return e
}

// learning returns the estimate after a period with a long queue, while the rate is not known.
func (e estimate) learning(o observation, faster bool) estimate {
	// Large sends make single periods faster, so a rate must also exceed the mean by more than a send.
	if faster && e.longFor > 0 && float64(o.done-e.largest) > e.usual.rate()*o.took.Seconds()*speedUp {
		e.longPeriods, e.recent, e.usual = 0, mean{}, mean{}
	}
	first, growth := e.longFor == 0, o.after-o.before
	switch e.longFor += o.took; {
	case e.longFor >= maxSpeedUpTime:
		e.longPeriods = periodsToKnow
	case growth < o.before/10 && !o.heldBack: // A burst is being worked off, or waits behind the burst of another proxy.
	case growth > 2*o.done && !first: // A steep overload leaves no time for more evidence.
		e.longPeriods += 2
	default:
		e.longPeriods++
	}
	return e.measured(o)
}

func (e estimate) measured(o observation) estimate {
	e.recent, e.usual = e.recent.with(o, keptRecently), e.usual.with(o, keptUsually)
	return e
}

func (e estimate) bestRate() float64 { return max(e.recent.rate(), e.usual.rate()) }

// inTime reports whether a send that arrives behind so much work may be done in its time, even if no earlier send had
// been refused.
func (e estimate) inTime(underWay int64, timeLeft time.Duration) bool {
	if !e.isKnown() {
		return true
	}
	rate := e.bestRate() + (e.bestRate()*doubt.Seconds()+float64(e.largest))/e.usual.seconds
	return float64(underWay-e.largest)+e.excess <= rate*min(timeLeft, maxPatience).Seconds()
}

// afterDrain returns the estimate when the queue has run empty. Senders that had too much work would not have let that
// happen, unless the short queue holds hardly more than the floor, a single send or a single step.
func (e estimate) afterDrain(target time.Duration, floor int64) estimate {
	if e.isKnown() && !e.isStepwise && e.workIn(target) > 2*max(floor, e.largest) {
		e.excess = 0
	}
	return e
}

// workIn returns the work that a known stage does in a time.
func (e estimate) workIn(d time.Duration) int64 { return int64(e.recent.rate() * d.Seconds()) }
