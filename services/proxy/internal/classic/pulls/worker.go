package pulls

import (
	"time"

	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
)

// A pull gets a worker for a step that may block. Thousands of pulls can need one at once, as after the start of a
// proxy. So the workers are bounded, and the other pulls wait for one as parked pulls do, without the memory of sends.

// workerShare keeps the pulls of consumers that have caught up from waiting behind first pulls and backlogs.
func (p *pull) workerShare() *budgetShare {
	if p.cursor != nil && p.cursor.expectedReadBytes.Load() == caughtUp {
		return p.broker.liveWorkers
	}
	return p.broker.laggingWorkers
}

// continueOnWorker has a worker repeat the pull's last step, now or when one is free. It does not block.
func (p *pull) continueOnWorker() {
	server, share := p.conn.Env.Transport, p.workerShare()
	work := func() {
		defer share.give(1)
		p.serveBlocking()
	}
	switch {
	case share.tryTake(1):
		server.RunOnWorker(work)
	case p.chargeWaitingMemory():
		p.releaseFilterMemory()
		share.takeLater(1, func() {
			p.refusal = p.refusalAfterWait()
			server.RunOnWorker(work)
		})
	default:
		p.refusal = errTooManyParked
		p.serveBlocking() // A refusal does not block.
	}
}

func (p *pull) serveBlocking() {
	p.mustNotBlock, p.wakeRound = false, nil
	if c := p.conn; p.takeStep() {
		c.FlushNonBlocking()
	}
}

// refusalAfterWait returns an error if the client has left, or if too little time is left for a read.
func (p *pull) refusalAfterWait() error {
	if time.Since(p.holdEnd()) > requests.Timeout {
		return errMissedTurn
	}
	return p.interruptionError()
}
