package main

import (
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/rounds"
)

// Kinds of faults.
const (
	kill     rounds.Kind = "kill -9"
	killTwo  rounds.Kind = "kill -9 of two with"
	killAll  rounds.Kind = "kill -9 of all with"
	freeze   rounds.Kind = "SIGSTOP"
	usurp    rounds.Kind = "SIGSTOP until another leads" // then it finds itself deposed, with a tail of its own
	cutOff   rounds.Kind = "cut links of"                // connections end
	isolate  rounds.Kind = "hold links of"               // no byte passes, no connection ends
	deafen   rounds.Kind = "hold links to"               // one way
	mute     rounds.Kind = "hold links from"             // the other
	slow     rounds.Kind = "delay links of"
	transfer rounds.Kind = "transfer to"
	fullDisk rounds.Kind = "full disk of n0"         // whatever its role
	purge    rounds.Kind = "purge at"                // all that it has committed
	outrun   rounds.Kind = "purge beyond the end of" // it is killed meanwhile, and must begin anew
	replace  rounds.Kind = "remove, wipe and add"
	wipe     rounds.Kind = "wipe"
	relapse  rounds.Kind = "wipe, and kill -9 in the rejoin of" // while it copies, and when its disk has the vote
	intrude  rounds.Kind = "a node of an earlier group in the place of"
)

func (*torture) Plan(r rounds.Dice) rounds.Plan {
	weighted := []rounds.Kind{
		kill, kill, kill, kill, killTwo, killAll, freeze, freeze, usurp, usurp, usurp, cutOff, cutOff, isolate, isolate, isolate,
		deafen, deafen, mute, mute, slow, transfer, transfer, fullDisk, purge, purge, outrun, replace,
		wipe, relapse, relapse, intrude, intrude,
	}
	p := rounds.Plan{Lasts: r.Millis(3000, 8000)}
	for range 2 + r.IntN(6) {
		f := rounds.Fault{Kind: weighted[r.IntN(len(weighted))], Lasts: r.Millis(50, 2500), Amount: int64(r.IntN(60))}
		if r.IntN(2) > 0 { // the leader, more often than not
			f.Role = 1 + r.IntN(copies-1)
		}
		if f.Kind == transfer && f.Role == 0 {
			f.Role = 1
		}
		f.At = r.Within(p.Lasts - 500*time.Millisecond)
		p.Faults = append(p.Faults, f)
	}
	return p
}
