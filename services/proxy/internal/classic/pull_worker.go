package classic

import "time"

// A pull gets a worker for a step that may block. Thousands of pulls can need one at once, as after the start of a
// proxy. So the workers are bounded, and the other pulls wait for one as parked pulls do, without the memory of sends.

// initPullLimits gives each broker group its shares of the workers and of the backlogWindow. The stacks of all workers
// take about a quarter as much memory as the requests may.
func (s *Server) initPullLimits() {
	workers := s.opts.MaxMemory / 8 / requestCost
	live, lagging := &dividedBudget{size: workers}, &dividedBudget{size: workers}
	window := &dividedBudget{size: backlogWindow, startsSlowly: true}
	for _, b := range s.brokers {
		b.liveWorkers, b.laggingWorkers, b.backlogWindow = live.newShare(), lagging.newShare(), window.newShare()
	}
}

// workerShare keeps the pulls of consumers that have caught up from waiting behind first pulls and backlogs.
func (p *pull) workerShare() *budgetShare {
	if p.cursor != nil && p.cursor.expectedReadBytes.Load() == caughtUp {
		return p.broker.liveWorkers
	}
	return p.broker.laggingWorkers
}

// continueOnWorker has a worker repeat the pull's last step, now or when one is free. It does not block.
func (p *pull) continueOnWorker() {
	workers, share := &p.conn.server.workers, p.workerShare()
	work := func() {
		defer share.give(1)
		p.serveBlocking()
	}
	switch {
	case share.tryTake(1):
		workers.run(work)
	case p.chargeWaitingMemory():
		p.releaseFilterMemory()
		share.takeLater(1, func() {
			p.refusal = p.refusalAfterWait()
			workers.run(work)
		})
	default:
		p.refusal = errTooManyParked
		p.serveBlocking() // A refusal does not block.
	}
}

func (p *pull) serveBlocking() {
	p.mustNotBlock, p.wakeRound = false, nil
	if c := p.conn; c.serveRequest(p.request.requestType, p.request, 0) {
		c.flushNonBlocking()
	}
}

// refusalAfterWait returns an error if the client has left, or if too little time is left for a read.
func (p *pull) refusalAfterWait() error {
	if time.Since(p.holdEnd()) > requestTimeout {
		return errMissedTurn
	}
	return p.interruptionError()
}
