package syncer

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// session is the period in which a slave follows one master. It keeps the tables up to date in two ways. A Watch stream
// for each table delivers changes as they happen, and periodic rounds compare all versions and fetch what is missing.
type session struct {
	syncer     *Syncer
	masterAddr string
	client     configsyncv1.ConfigSyncServiceClient
	// roundWanted makes the next comparison of all tables with the master (a round) start at once, instead of after
	// RoundInterval.
	roundWanted syncx.Wakeup
	cancel      context.CancelCauseFunc
	// epochHistory lists the epochs of the master's commit log. An epoch is the period of one master. It is nil if the
	// master has no storage.
	epochHistory epochs.History
	// isListedByMaster is true if the master lists this node among its peers. The master then fetches the offsets that
	// are higher on this node than in its own tables.
	isListedByMaster bool
	// waitsForStorage is true while consumer offsets that the master has sent are not applied yet, because the local
	// storage has not received the messages that they refer to.
	waitsForStorage atomic.Bool
	// offsetsMayWaitForLog is true once this session has begun to apply consumer offsets only after the local storage
	// has the messages that they refer to. From then on, the periodic rounds do not fetch changed consumer offsets. A
	// round would get the newest offsets, which have to wait the longest, and would hold up older offsets that could be
	// applied already. The Watch stream delivers the same changes oldest first, so each waits only for its own
	// messages.
	offsetsMayWaitForLog atomic.Bool
	clock                masterClock
}

func newSession(s *Syncer, master string, c configsyncv1.ConfigSyncServiceClient) *session {
	return &session{syncer: s, masterAddr: master, client: c, roundWanted: syncx.NewWakeup()}
}

// run follows the master until it stops leading or answering, or until ctx ends. It always returns an error.
func (se *session) run(ctx context.Context) error {
	ctx, se.cancel = context.WithCancelCause(ctx)
	var all sync.WaitGroup
	for _, k := range entry.Kinds() {
		all.Go(func() { se.keepWatching(ctx, k) })
	}
	all.Go(func() { se.runRounds(ctx) })
	all.Wait()
	return context.Cause(ctx)
}

// endsSession reports whether err concerns the master as a whole, rather than the transfer of one table.
func endsSession(err error) bool {
	switch errdefs.ReasonOf(err) {
	case errdefs.ReasonNotMaster, "WRONG_GROUP", ErrStaleEpoch.Reason, errMasterGone.Reason:
		return true
	}
	return errdefs.ClassOf(err) == errdefs.Unavailable // A failure of the local disk has this class too.
}

// keepWatching watches one table, and starts again with backoff after each failure.
func (se *session) keepWatching(ctx context.Context, k entry.Kind) {
	st, pause := se.syncer.tableStates[k], backoff.Backoff{Min: firstPause, Max: se.syncer.opts.RoundInterval}
	full := false
	for ctx.Err() == nil {
		took, err := se.watchTable(ctx, k, full)
		if ctx.Err() != nil {
			return
		}
		if endsSession(err) {
			se.cancel(err)
			return
		}
		if took {
			pause.Reset()
		}
		gap := errors.Is(err, table.ErrGap)
		full = gap || errors.Is(err, table.ErrOtherContent)
		if gap && took {
			full = false
			continue // The periodic comparison has updated the table first. Watch again from the new version.
		}
		st.RecordFailure(err)
		if !pause.Wait(ctx) {
			return
		}
	}
}

// watchTable opens a Watch stream for one table, and applies its transfers until the stream ends. If full is true, it
// asks for the whole table first. took reports whether it has applied any transfer.
func (se *session) watchTable(ctx context.Context, k entry.Kind, full bool) (took bool, err error) {
	ctx, dog := grpcx.NewWatchdog(ctx, se.syncer.opts.SilenceTimeout, errStalled)
	defer dog.End()
	req := &configsyncv1.WatchRequest{Caller: se.syncer.identity(false), Kind: KindToProto(k)}
	if !full {
		req.Have = se.syncer.localVersion(k)
	}
	dog.Start()
	m := se.newTransferStats(k, full)
	stream, err := se.client.Watch(ctx, req)
	if err != nil {
		return false, stallErrorOr(dog, err)
	}
	recv := func() (transferPart, error) { return stream.Recv() }
	for {
		if err := se.applyTransfer(ctx, m, recv, dog); err != nil {
			return took, stallErrorOr(dog, err)
		}
		took = true
		dog.Rest() // Silence is normal until the next change, so the watchdog must not fire.
		m = se.newTransferStats(k, false)
		m.pushedByMaster = true
	}
}

// runRounds compares all tables with the master's tables about once in each RoundInterval, and whenever roundWanted is
// signalled.
func (se *session) runRounds(ctx context.Context) {
	for {
		d := se.syncer.opts.RoundInterval
		t := time.NewTimer(d - d/10 + rand.N(d/5+1))
		select {
		case <-t.C:
		case <-se.roundWanted:
		case <-ctx.Done():
			t.Stop()
			return
		}
		t.Stop()
		if err := se.runRound(ctx); endsSession(err) {
			se.cancel(err)
			return
		}
	}
}

// runRound compares the versions of all tables with the master, and fetches the tables that differ. It returns an error
// only if the comparison fails. The error of a single table is recorded in that table's status.
func (se *session) runRound(ctx context.Context) error {
	cctx, cancel := context.WithTimeout(ctx, se.syncer.opts.SilenceTimeout)
	defer cancel()
	asked := time.Now()
	resp, err := se.client.Check(cctx, &configsyncv1.CheckRequest{
		Caller: se.syncer.identity(false), Versions: se.syncer.localVersions(entry.Kinds()), Deltas: true,
	})
	if err == nil {
		err = se.syncer.checkEpoch(resp.GetEpoch())
	}
	if err != nil {
		if ctx.Err() == nil {
			for _, st := range se.syncer.tableStates {
				st.RecordFailure(err)
			}
		}
		return err
	}
	se.clock.learn(resp.GetSendTime(), asked, time.Now())
	var all sync.WaitGroup
	for _, k := range entry.Kinds() {
		i := slices.IndexFunc(resp.GetKinds(),
			func(c *configsyncv1.KindCheck) bool { return c.GetKind() == KindToProto(k) })
		switch {
		case i < 0:
			se.syncer.tableStates[k].RecordFailure(errBadAnswer.With("kind", k).
				WithMsg("the master's answer lacks this table"))
		case resp.GetKinds()[i].GetResult() == configsyncv1.CheckResult_CHECK_RESULT_UNCHANGED:
			se.syncer.tableStates[k].RecordSuccess(ResultUnchanged)
		case k == entry.ConsumerOffsets && se.mustSkipOffsets(resp.GetKinds()[i]):
		default:
			all.Go(func() {
				err := se.syncTable(ctx, k, resp.GetKinds()[i], resp.GetEpoch(), asked)
				if endsSession(err) && ctx.Err() == nil {
					se.cancel(err)
				}
			})
		}
	}
	all.Wait()
	return nil
}

// syncTable brings one table up to date. c is the master's answer to a Check call, and says how the local table differs
// from the master's table. asked is when that call was sent.
func (se *session) syncTable(
	ctx context.Context, k entry.Kind, c *configsyncv1.KindCheck, epoch int64, asked time.Time,
) error {
	st := se.syncer.tableStates[k]
	var err error
	switch r := c.GetResult(); r {
	case configsyncv1.CheckResult_CHECK_RESULT_CHANGED:
		if err = se.applyInlineDelta(ctx, k, c, epoch, asked); errors.Is(err, table.ErrGap) {
			err = se.fetchAndMerge(ctx, k, se.syncer.localVersion(k))
		}
		if errors.Is(err, table.ErrGap) || errors.Is(err, table.ErrOtherContent) {
			err = se.fetchAndMerge(ctx, k, nil)
		}
	case configsyncv1.CheckResult_CHECK_RESULT_DIFFERENT:
		switch own := se.syncer.tables.Snapshot(k); {
		case !k.IsOffsetTable():
			err = table.ErrOtherContent.With("kind", k)
		case st.mismatchMerged(own.Version(), own.ContentHash()):
			// An earlier round has found a difference for the same local table, and has merged the master's offsets.
			// A merge keeps the higher offset, so what still differs is taken to be higher on this node. The master
			// fetches those offsets itself if it lists this node among its peers.
			st.RecordSuccess(ResultUnchanged)
		default:
			if err = se.fetchAndMerge(ctx, k, nil); err == nil {
				st.recordMismatchMerged(own.Version(), own.ContentHash())
			}
		}
	case configsyncv1.CheckResult_CHECK_RESULT_BROKEN:
		err = errPeerTableBroken.With("kind", k)
	default:
		err = errBadAnswer.With("kind", k).With("result", r)
	}
	if err != nil && ctx.Err() == nil {
		st.RecordFailure(err)
	}
	return err
}
