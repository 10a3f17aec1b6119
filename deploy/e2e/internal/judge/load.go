package judge

import (
	"fmt"
	"time"
)

// lightShare is how many of a light producer's sends must be confirmed during an overload.
const lightShare = 0.98

// LoadSend is the outcome of an asynchronous send of a load, which its producer does not repeat.
type LoadSend struct {
	ID string
	// Bytes is what the message takes of the bottleneck.
	Bytes int
	// Light says that its producer sends only a few small messages.
	Light bool
	// Consumed is zero if the consumer has not got the message.
	Sent, Answered, Consumed time.Time
	// Confirmed says that it has succeeded within the client's time, and Busy that it was refused for overload.
	Confirmed, Busy bool
	Answer          string
}

// LoadSends are all sends of a load.
type LoadSends []LoadSend

// String counts the outcomes.
func (all LoadSends) String() string {
	confirmed := count(all, func(s LoadSend) bool { return s.Confirmed })
	busy := count(all, func(s LoadSend) bool { return s.Busy })
	return fmt.Sprintf("of %d sends, %d were confirmed, %d were refused as busy, and %d have failed otherwise",
		len(all), confirmed, busy, len(all)-confirmed-busy)
}

// find returns one finding for all sends that are wrong, or none.
func (all LoadSends) find(c Check, what string, isWrong func(LoadSend) bool) []Finding {
	for _, s := range all {
		if isWrong(s) {
			return []Finding{Findingf(c, "%d sends %s; the first is %s, with this answer after %v: %s",
				count(all, isWrong), what, s.ID, s.Answered.Sub(s.Sent).Round(time.Millisecond), s.Answer)}
		}
	}
	return nil
}

// CheckStored judges the sends by how many copies of each message the queues have.
func (all LoadSends) CheckStored(copies map[string]int) (found []Finding) {
	found = all.find(Lost, "were confirmed, and are in no queue",
		func(s LoadSend) bool { return s.Confirmed && copies[s.ID] == 0 })
	found = append(found, all.find(Phantom, "were refused as busy, and are stored",
		func(s LoadSend) bool { return s.Busy && copies[s.ID] > 0 })...)
	return append(found, all.find(StoredTwice, "are stored twice", func(s LoadSend) bool { return copies[s.ID] > 1 })...)
}

// CheckBursts judges a load whose average is below the capacity, and whose bursts can be carried within a client's
// time. A pause of the broker group may make a send too late, but is no reason to refuse it before its time runs out.
func (all LoadSends) CheckBursts(hasPaused bool) []Finding {
	// Of a client's 3 s, the proxy and the storage keep up to 0.6 s, and the master may be 0.5 s ahead of its slaves.
	// It refuses a send that the rest cannot cover (services/proxy/docs/OVERLOAD.md).
	const tooLate = 1800 * time.Millisecond
	found := all.find(NeedlessRefusal, "of a load below the capacity were refused as busy",
		func(s LoadSend) bool { return s.Busy && (!hasPaused || s.Answered.Sub(s.Sent) < tooLate) })
	return append(found, all.find(Noticed, "of a load below the capacity have failed",
		func(s LoadSend) bool { return !s.Confirmed && !s.Busy && !hasPaused })...)
}

// Overload is a load above the capacity, which then falls below it.
type Overload struct {
	Sends LoadSends
	// Capacity is the bytes a second of the bottleneck, and LeastShare how much of it must be confirmed.
	Capacity   int
	LeastShare float64
	// The overload is judged from Settled to End. Light sends wait behind it until Recognized, as behind a burst.
	Settled, Recognized, End time.Time
	// Patience is how long a confirmed message may wait for its consumer, and how long after End sends may fail.
	Patience time.Duration
	// CatchUp is how long after Settled the consumer may still read what it has missed without a proxy.
	CatchUp time.Duration
}

func (o Overload) covers(t time.Time) bool { return !t.Before(o.Settled) && t.Before(o.End) }

// Share returns how much of the capacity was confirmed once the overload had settled.
func (o Overload) Share() float64 {
	bytes := 0
	for _, s := range o.Sends {
		if s.Confirmed && o.covers(s.Answered) {
			bytes += s.Bytes
		}
	}
	return float64(bytes) / float64(o.Capacity) / o.End.Sub(o.Settled).Seconds()
}

// Check judges the service during the overload and after it.
func (o Overload) Check() (found []Finding) {
	if share := o.Share(); share < o.LeastShare {
		found = append(found, Findingf(Collapse, "%.2f of the capacity was confirmed in time, and the bound is %.2f; %v",
			share, o.LeastShare, o.Sends))
	}
	isLight := func(s LoadSend) bool { return s.Light && o.covers(s.Sent) && !s.Sent.Before(o.Recognized) }
	hasFailed := func(s LoadSend) bool { return isLight(s) && !s.Confirmed }
	if made := count(o.Sends, isLight); float64(made-count(o.Sends, hasFailed)) < lightShare*float64(made) {
		found = append(found, o.Sends.find(CrowdedOut, fmt.Sprintf("of the %d light ones have failed", made), hasFailed)...)
	}
	found = append(found, o.Sends.find(ClientStalls, fmt.Sprint("have waited for their consumer for over ", o.Patience),
		func(s LoadSend) bool {
			isLate := s.Consumed.Sub(s.Answered) > o.Patience && s.Sent.Sub(o.Settled) >= o.CatchUp
			return s.Confirmed && !s.Light && !s.Sent.Before(o.Settled) && (s.Consumed.IsZero() || isLate)
		})...)
	return append(found, o.Sends.find(NoRecovery, fmt.Sprintf("have failed %v after the overload, or later", o.Patience),
		func(s LoadSend) bool { return !s.Confirmed && s.Sent.Sub(o.End) > o.Patience })...)
}
