package parity

import (
	"context"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

const (
	// quiet is for how long plays that agree must have been idle, so that a duplicate would have shown.
	quiet = 2 * time.Second
	// patience is for how long plays that differ must have been idle, so that neither server is merely late.
	patience = 25 * time.Second
	// longest bounds a play in which something happens without end.
	longest = 5 * time.Minute
)

// replays is how often RocketMQ plays a scenario again that differs.
const replays = 2

// judge plays scenarios on both servers.
type judge struct {
	players *players
	rocket  *rocket
	tandem  server
	list    list
}

// verdict is what became of one scenario.
type verdict struct {
	number      int
	scenario    scenario
	tandem      outcome
	rockets     []outcome
	differences []difference
}

func (j *judge) play(ctx context.Context, s scenario, number int) verdict {
	v := verdict{number: number, scenario: s}
	onRocket := j.players.start(ctx, j.rocket.serverFor(s), s.onRocket(), number, 0)
	onTandem := j.players.start(ctx, j.tandem, s, number, 0)
	await(ctx, func() bool {
		rocket := onRocket.outcome()
		return !rocket.pending(s) && len(unlisted(compare(s, j.list, onTandem.outcome(), rocket))) == 0
	}, onRocket, onTandem)
	v.tandem, v.rockets = j.players.stop(onTandem), []outcome{j.players.stop(onRocket)}
	v.differences = compare(s, j.list, v.tandem, v.rockets...)
	if len(unlisted(v.differences)) > 0 {
		v.rockets = append(v.rockets, j.replay(ctx, s, number)...)
		v.differences = compare(s, j.list, v.tandem, v.rockets...)
	}
	return v
}

// replay returns further outcomes of RocketMQ. These plays never end early: before a message has arrived, they would
// agree with a Tandem that has lost it.
func (j *judge) replay(ctx context.Context, s scenario, number int) (outcomes []outcome) {
	var t tables
	for round := 1; round <= replays; round++ {
		t.add(s, number, round)
	}
	j.rocket.create(ctx, t)
	var plays []*play
	for round := 1; round <= replays; round++ {
		plays = append(plays, j.players.start(ctx, j.rocket.serverFor(s), s.onRocket(), number, round))
	}
	await(ctx, func() bool { return false }, plays...)
	for _, p := range plays {
		outcomes = append(outcomes, j.players.stop(p))
	}
	return outcomes
}

// await waits until plays are quiet and agree, or until nothing more is to be expected of them.
func await(ctx context.Context, agree func() bool, plays ...*play) {
	for began := time.Now(); time.Since(began) < longest; must.Sleep(ctx, quiet/4) {
		idle := longest
		for _, p := range plays {
			idle = min(idle, p.idle())
		}
		if idle >= patience || idle >= quiet && agree() {
			return
		}
	}
}
