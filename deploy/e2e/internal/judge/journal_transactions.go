package judge

import "time"

// LocalTransaction is what a journal says of a transaction. Each field has the name of its event.
type LocalTransaction struct {
	// Committed is the last time at which the half message was confirmed and the application had written its row.
	Committed time.Time
	// Confirmed says that the sender's commit was confirmed, which a classic client never learns.
	Confirmed bool
	// Denied says that a checker has found no row, and has answered with a rollback.
	Denied bool
	// Finished says that the sender has done all that it will do.
	Finished bool
}

func (j *Journal) addToTransaction(e Event) {
	t := j.Transactions[e.Message]
	switch e.What {
	case "committed":
		t.Committed = e.At
	case "confirmed":
		t.Confirmed = true
	case "denied":
		t.Denied = true
	case "finished":
		t.Finished = true
	default:
		return
	}
	j.Transactions[e.Message] = t
}

// Promise says whether the message must be delivered. Only a commit that a fault may have lost, after a checker's
// rollback, need not be. If the fault has delayed that rollback beyond the first interval of checks, no producer is
// asked again, on RocketMQ either.
func (t LocalTransaction) Promise(committedInFault bool) Promise {
	return PromiseIf(!t.Committed.IsZero() && (t.Confirmed || !t.Denied || !committedInFault))
}
