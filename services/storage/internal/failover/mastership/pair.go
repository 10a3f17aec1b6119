package mastership

import (
	"context"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

const (
	// soloWait is how long a slave that stops waits for its master to go on alone, and soloPollPause how often it asks.
	soloWait      = time.Second
	soloPollPause = 10 * time.Millisecond
)

// PairOptions configures a node of a pair that has a witness.
type PairOptions struct {
	// WitnessAddress is the witness's gRPC address, and ConsultWitness calls it.
	WitnessAddress string
	ConsultWitness func(ctx context.Context, addr string, r epoch.WitnessRequest) (epoch.WitnessAnswer, error)
	Acks           PairAcks
}

// PairAcks tracks the offset that the slave, or a master that is alone, has confirmed. That master counts as a slave in
// sync, and raises the watermark itself.
type PairAcks interface {
	Acks
	SetAlone(alone bool)
	// Limit keeps the slave from confirming more than the log up to offset; watermark.Max ends that.
	Limit(offset int64)
	// Reported returns how much of the log the slave has in this epoch, whatever the limit.
	Reported() int64
}

// PairStatus says what the node knows of its witness; false without one.
func (m *Manager) PairStatus() (p epoch.PairStatus, on bool) {
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) { p = e.PairStatus(s) })
	return p, m.opts.Pair != nil
}

// heartbeatWitness sends the heartbeats to the witness, which carry a master's requests.
func (m *Manager) heartbeatWitness(ctx context.Context) {
	var failure loglevel.FailureTracker
	for {
		select {
		case <-m.witnessHeartbeatDue:
		case <-ctx.Done():
			return
		}
		var r epoch.WitnessRequest
		m.withElector(func(e *epoch.Elector, s epoch.LocalState) { r = e.WitnessRequest(s) })
		reason, remedy := m.askWitness(ctx, r, m.elector.RoundTimeout())
		switch {
		case ctx.Err() != nil:
		case reason == "" && failure.Worked():
			m.slog.Info("witness responds", "witness", m.opts.Pair.WitnessAddress)
		case reason != "":
			m.slog.Log(ctx, failure.Failed(reason), "witness does not respond",
				"witness", m.opts.Pair.WitnessAddress, "reason", reason, "remedy", remedy)
		}
		m.publishServingState()
	}
}

// askWitness passes the answer to r on to the Elector, and returns why there was none.
func (m *Manager) askWitness(ctx context.Context, r epoch.WitnessRequest, most time.Duration) (reason, remedy string) {
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	sent := time.Now()
	r.Cluster, r.BrokerName = m.opts.Cluster, m.opts.BrokerName
	a, err := m.callWitness(ctx, r)
	if err == nil {
		m.withElector(func(e *epoch.Elector, s epoch.LocalState) { e.ObserveWitness(s, sent, a) })
		return "", ""
	}
	reason, remedy = explainWitnessError(err)
	m.withElector(func(e *epoch.Elector, _ epoch.LocalState) { e.OnWitnessFailure(reason, remedy) })
	return reason, remedy
}

// explainWitnessError turns the error of a call to the witness into a reason and a remedy.
func explainWitnessError(err error) (reason, remedy string) {
	refusals := []string{
		epoch.ReasonWrongCluster, epoch.ReasonWitnessTaken, epoch.ReasonWitnessDiskFull, epoch.ReasonNoWitness,
		epoch.ReasonWitnessCannotSave, epoch.ReasonSameNode, epoch.ReasonNotAtAddress,
	}
	switch e := errdefs.As(err); {
	case e != nil && slices.Contains(refusals, e.Reason):
		return e.Reason, e.Remedy
	case errdefs.ClassOf(err) == errdefs.Unauthenticated, errdefs.ClassOf(err) == errdefs.PermissionDenied:
		return epoch.ReasonWitnessRefuses,
			"it does not accept this node: give both the same rights.keyFile (" + summarizeError(err) + ")"
	case errdefs.ClassOf(err) == errdefs.Unimplemented:
		return epoch.ReasonNoWitness, "it is no storage: correct ha.witness"
	}
	return epoch.ReasonNoWitness,
		"start it, and let this node reach it, with TLS on both or on neither (" + summarizeError(err) + ")"
}

// updateSoloMode lets the Elector decide whether the master confirms puts without its slave. m.mu is held.
func (m *Manager) updateSoloMode(e *epoch.Elector, s epoch.LocalState) {
	if e.UpdateSoloMode(s) {
		m.witnessHeartbeatDue.Send()
	}
	alone := e.IsSolo(s)
	m.opts.Pair.Acks.SetAlone(alone)
	if alone {
		m.soloConfirmDue.Send()
	}
}

// logSoloChanges logs when the master begins or ceases to confirm puts without its slave.
func (m *Manager) logSoloChanges() {
	was := m.lastPairStatus
	m.lastPairStatus, _ = m.PairStatus()
	if !m.writable || !m.lastPairStatus.ConfirmsAlone {
		m.soloModeLog.Worked()
	}
	switch is := m.lastPairStatus; {
	case !m.writable:
	case is.ConfirmsAlone:
		m.slog.Log(context.Background(), m.soloModeLog.FailedWithWarnDelay(m.peerAbsenceGrace(0), ""), "confirms alone",
			"remedy", "bring the slave back: until then messages have one copy")
	case was.ConfirmsAlone:
		m.slog.Info("waits for its slave again")
	}
	if m.writable && len(m.lastPairStatus.InSyncNodeIDs) == 2 && len(was.InSyncNodeIDs) == 1 {
		m.slog.Info("has two copies again")
	}
}

// saveWitnessRecordID saves the id of the witness's new record. The slave learns the id from the control stream.
func (m *Manager) saveWitnessRecordID() {
	next, changed := m.lineage, false
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) {
		next.GroupAcks.WitnessRecordID, changed = e.DecideWitnessRecordID(s)
	})
	if changed && m.saveLineage(next) == nil {
		m.slog.Info("the witness has a new record of this pair", "witness", m.opts.Pair.WitnessAddress)
	}
}

// initPairAckLimit prepares the acks of a new epoch. A master that begins alone confirms only up to the flushed end.
func (m *Manager) initPairAckLimit(alone bool, end int64) {
	if !alone {
		m.opts.Pair.Acks.Limit(watermark.Max)
		return
	}
	m.opts.Pair.Acks.Limit(end)
	m.soloConfirmDue.Send()
}

// runSoloConfirmer confirms what is on this master's disk whenever it is alone, until ctx or the epoch ends.
func (m *Manager) runSoloConfirmer(ctx context.Context, confirmed *watermark.Mark) {
	for {
		select {
		case <-m.soloConfirmDue:
			m.confirmFlushedWhileSolo(ctx, confirmed)
		case <-ctx.Done():
			return
		}
	}
}

// confirmFlushedWhileSolo confirms only what is flushed, also where a returning slave is faster, until the master waits
// for its slave again. The lineage says so meanwhile, so that the node is complete after a loss of power. One flush
// serves all puts that wait.
func (m *Manager) confirmFlushedWhileSolo(ctx context.Context, confirmed *watermark.Mark) {
	acks, l := m.opts.Pair.Acks, m.State().Lineage
	acks.Limit(m.log.Flushed().Load())
	// The lineage of an empty log is saved again after the first flush, or a lost commitlog/ would go unnoticed.
	for saved := l.SyncFlush && l.DurableEnd > 0; ; {
		flushed, err := m.log.FlushNow(ctx)
		if err != nil {
			return // the log reports its own failure
		}
		acks.Limit(flushed)
		alone := false
		m.withElector(func(e *epoch.Elector, s epoch.LocalState) { alone = e.TryConfirmAlone(s, flushed) })
		switch {
		case alone:
			confirmed.Advance(flushed)
			// Until this is saved, a loss of power only makes the node wait for its peer.
			saved = saved || m.callActor(ctx, syncFlushChange{true}) == nil && flushed > 0
		case m.callActor(ctx, syncFlushChange{false}) == nil:
			acks.Limit(watermark.Max)
			return
		}
		if m.log.Written().Wait(ctx, flushed+1) != nil {
			return
		}
	}
}

// askWitnessToElect asks the witness for the epoch that the peer has not promised. The Elector gets the answer.
func (m *Manager) askWitnessToElect(ctx context.Context, key epochs.Key, most time.Duration) {
	var r epoch.WitnessRequest
	would := false
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) { r, would = e.WitnessElectRequest(s, key) })
	if would {
		m.askWitness(ctx, r, most)
	}
}

// leadFactsWithWitness adds the witness's vote and record to what a node decides on.
func (m *Manager) leadFactsWithWitness(state epoch.LeadFacts) epoch.LeadFacts {
	m.withElector(func(e *epoch.Elector, s epoch.LocalState) { state = e.LeadFactsWithWitness(s, state) })
	return state
}

// awaitMasterGoesSolo announces the stop of this slave, and keeps confirming puts until its master has gone on alone.
func (m *Manager) awaitMasterGoesSolo(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, soloWait)
	defer cancel()
	for !m.State().isCurrentMaster {
		h, err := m.peers.Promise(ctx, m.opts.Peers[0], m.promiseRequest(epochs.Key{}))
		if err != nil || !h.WritableMaster || h.Ballot.ConfirmsAlone || m.opts.configForbidsSolo ||
			!backoff.Sleep(ctx, soloPollPause) {
			return
		}
	}
}
