package coordinator

// The answer to a call of Lease can be lost. A request with an attempt id then gets the same messages again. Any other
// request names its failed tries, whose messages are given back.

// maxFailedTries is how many failed tries of a request are looked for.
const maxFailedTries = 100

// failedTries returns the number of earlier tries whose messages are to be given back.
func (w *leaseCall) failedTries() uint64 {
	if w.lease.AttemptID != 0 {
		return 0
	}
	return min(uint64(w.req.GetFailedTries()), maxFailedTries, max(w.lease.CallID, 1)-1)
}

// isFailedTry reports whether a call was an earlier try of this one. A try that arrives late must not end a later one.
func (w *leaseCall) isFailedTry(callID uint64) bool {
	return callID < w.lease.CallID && callID >= w.lease.CallID-w.failedTries()
}

// wakeEarlierTries keeps the earlier tries of the request from getting what this one waits for.
func (w *leaseCall) wakeEarlierTries() {
	if other := w.waitQueue.byAttemptID[w.lease.AttemptID]; other != nil {
		other.wake()
	}
	for i := range w.failedTries() {
		if other := w.waitQueue.group.waitersByCallID[w.lease.CallID-1-i]; other != nil {
			other.wake()
		}
	}
}

// returnLostLeases gives back what the failed tries have leased from a subscription.
func (w *leaseCall) returnLostLeases(now int64, sub *subscription) {
	for _, q := range sub.queues {
		if q.ReturnUnsentOfCalls(w.isFailedTry) {
			sub.serveWaiters(now)
		}
	}
}

// mayRepeatReceive reports whether the call may get what an earlier request with its attempt id holds. An acting master
// repeats no ordered batch, because the master may hand out the next one.
func (w *leaseCall) mayRepeatReceive() bool {
	return w.lease.MayRepeatReceive() && (!w.lease.Ordered || w.waitQueue.group.session.owner.isSoleCoordinator())
}
