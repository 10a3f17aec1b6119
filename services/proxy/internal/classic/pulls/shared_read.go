package pulls

import (
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/internal/datapath/consume"
)

// One message wakes the pulls of all groups that wait at its queue, and most of them ask for the same records. So one
// goroutine takes them in a round, reads once for all equal pulls, and answers them.

// roundSize bounds the pulls of a round, and so the time for which the round occupies a processor.
const roundSize = 128

// wakeRound has the shared reads of pulls that were woken together. One goroutine uses it.
type wakeRound struct{ reads []*sharedRead }

// sharedRead is one read for several pulls. The first of them holds the memory for it.
type sharedRead struct {
	readResult
	servingCoordinator *coordinator.Serving
	req                *storagev1.GetRequest
	pulls              []*pull
}

// resumeWokenPulls does not block. The pulls of one queue must be adjacent in the list.
func resumeWokenPulls(pulls []*pull) {
	var r wakeRound
	var answers answerFlusher
	defer answers.flush()
	var previous *queueEnd
	for i, p := range pulls {
		at := p.cursor.queueEnd
		if at == previous || i+1 < len(pulls) && pulls[i+1].cursor.queueEnd == at {
			p.wakeRound = &r
		}
		previous = at
		p.wakeState.Store(stateRunning)
		answers.resumePull(p)
		if i+1 == len(pulls) || pulls[i+1].cursor.queueEnd != at {
			r.startReads(&answers)
		}
	}
}

// joinSharedRead adds a pull to the read for its key. It returns false if that is one read too many for its connection.
func (r *wakeRound) joinSharedRead(p *pull, key sharedReadKey, by *coordinator.Serving) bool {
	for _, j := range r.reads {
		if j.key != key {
			continue
		}
		if group := groupForStats(p.group); group != "" {
			j.req.FurtherGroups = append(j.req.FurtherGroups, group)
		}
		j.pulls = append(j.pulls, p)
		p.releaseTurn()
		p.releaseUnclaimedMemory()
		return true
	}
	if !p.tryTakeReadSlot() {
		return false
	}
	r.reads = append(r.reads, &sharedRead{
		readResult: readResult{key: key}, servingCoordinator: by, req: p.storageRequest(key), pulls: []*pull{p},
	})
	return true
}

// startReads makes the shared reads that need no wait, and gives each of the others to a worker.
func (r *wakeRound) startReads(answers *answerFlusher) {
	for _, j := range r.reads {
		b, by := j.pulls[0].broker, j.servingCoordinator
		if got, ok := b.Consumer.ReadAtOnce(b.service.pullContext(), by, j.pulls[0].reserveFor(j.req), consume.Padding{}); ok {
			j.records = got
			j.resumePulls(answers)
			continue
		}
		b.service.env.Transport.RunOnWorker(func() {
			var answers answerFlusher
			defer answers.flush()
			j.records, j.err = j.pulls[0].readPatiently(by, j.req, consume.Padding{}, b.Consumer.ReadUnbuffered)
			j.resumePulls(&answers)
		})
	}
	r.reads = nil
}

// resumePulls goes on with the pulls of a read that has ended. Each checks again what may have changed meanwhile.
func (j *sharedRead) resumePulls(answers *answerFlusher) {
	j.records.Buffer = nil // no pull may patch the shared records, or reuse their buffer
	for _, p := range j.pulls {
		p.wakeRound, p.prefetched = nil, &j.readResult
		answers.resumePull(p)
	}
}

// answerFlusher lets successive answers for the same connection share a write.
type answerFlusher struct{ unflushed *Conn }

// resumePull goes on with a pull, as far as that needs no wait.
func (f *answerFlusher) resumePull(p *pull) {
	c := p.conn
	if f.unflushed != c {
		f.flush()
	}
	p.mustNotBlock = true
	if p.takeStep() {
		f.unflushed = c
	}
}

func (f *answerFlusher) flush() {
	if f.unflushed != nil {
		f.unflushed.FlushNonBlocking()
		f.unflushed = nil
	}
}
