package apps

import (
	"context"
	"math/rand/v2"
	"time"
)

// A consumer is away for the last absenceTime of each absenceEvery.
const absenceTime, absenceEvery = 80 * time.Second, 200 * time.Second

// absences are the times at which a consumer asks for no message. The zero value has none.
type absences struct {
	since   time.Time
	sending <-chan struct{} // there are none once it is closed
}

func newAbsences(sending <-chan struct{}) absences {
	// A group that has never read would begin at the local first message, so none is away at first.
	return absences{time.Now().Add(-rand.N(absenceEvery - absenceTime - awaitTime)), sending}
}

// await returns when the consumer is present. Meanwhile it counts as served.
func (a absences) await(ctx context.Context, c client) {
	away := func() bool { return a.sending != nil && time.Since(a.since)%absenceEvery > absenceEvery-absenceTime }
	for away() && sleepWhile(ctx, a.sending, time.Second) {
		c.away(time.Second)
	}
}
