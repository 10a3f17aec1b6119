package syncer

import (
	"context"
	"errors"
	"sync"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// transferStats is what this node has seen of one transfer.
type transferStats struct {
	tabletrace.Transfer
	pushedByMaster bool // The master sends it unasked, so Began is at first only the start of the wait for it.
	askedFull      bool
	localWasBroken bool // The local table was not complete.
	header         *configsyncv1.TransferHeader
	clock          *masterClock // It is nil outside a session.
}

// newTransferStats begins the measurement of a transfer.
func (se *session) newTransferStats(k entry.Kind, askedFull bool) *transferStats {
	tables := se.syncer.tables
	return &transferStats{
		Transfer: tabletrace.Transfer{
			Kind: k, MasterAddr: se.masterAddr, FromVersion: tables.Snapshot(k).Version(), Began: time.Now(),
		},
		askedFull: askedFull, localWasBroken: tables.CheckComplete(k) != nil, clock: &se.clock,
	}
}

// measuringRecv returns a function that receives like recv, and measures what arrives.
func (m *transferStats) measuringRecv(recv func() (transferPart, error)) func() (transferPart, error) {
	return func() (transferPart, error) {
		p, err := recv()
		if err != nil {
			return nil, err
		}
		m.Bytes += len(p.GetChunk())
		if m.header == nil {
			m.header, m.ToVersion = p.GetHeader(), VersionFromProto(p.GetHeader().GetVersion().GetDataVersion())
			if m.clock != nil {
				m.noteSending(time.Now())
			}
		}
		return p, nil
	}
}

// noteSending works out when the master sent the header that has arrived. The fetch of a pushed transfer begins then,
// which makes a slow link visible, but not before this node's wait, as a slow save before is no slow link.
func (m *transferStats) noteSending(arrived time.Time) {
	if !m.pushedByMaster {
		m.clock.learn(m.header.GetSendTime(), m.Began, arrived)
	}
	m.SentAt = m.clock.sentAt(m.header.GetTrace(), m.Began, arrived)
	if m.pushedByMaster && m.SentAt.After(m.Began) {
		m.Began = m.SentAt
	}
}

// pushStartTime returns when a master sent a transfer, if it is unknown how the clocks differ. The master's time of
// sending then counts only within this node's wait.
// That wait says nothing if this node's clock was set back meanwhile.
func pushStartTime(t *configsyncv1.TransferTrace, waitedSince, arrived time.Time) time.Time {
	switch sent := t.GetSendTime().AsTime(); {
	case t.GetSendTime() == nil || sent.After(arrived) || waitedSince.UnixNano() > arrived.UnixNano():
		return arrived
	case sent.Before(waitedSince):
		return waitedSince
	default:
		return sent
	}
}

// fullCopyReason returns why the transfer was a complete table, or "" if it was none.
func (m *transferStats) fullCopyReason() tabletrace.FullCopyReason {
	switch {
	case !m.header.GetFull():
		return ""
	case m.localWasBroken:
		return tabletrace.BrokenTable
	case m.FromVersion.IsZero():
		return tabletrace.NoTable
	case m.FromVersion == m.ToVersion:
		return tabletrace.OtherContent
	case m.askedFull:
		return tabletrace.DeltaRefused
	}
	return tabletrace.NoDelta
}

// transferTracer decides which transfers get spans. All methods may be called concurrently.
type transferTracer struct {
	tracer tabletrace.Tracer

	mu                   sync.Mutex
	byTable              [entry.Groups + 1]tableTraceState
	unrecordedFullCopies []tabletrace.Transfer // the copies of complete tables that are not recorded yet
}

// tableTraceState keeps the retries of a failed transfer from getting spans until one succeeds.
type tableTraceState struct {
	lastFailedVersion entry.Version // The changes up to this version show a failure already.
	fullCopyFailed    bool
	hadTransfer       bool // A transfer of this session has ended.
}

// startTime is how long the nodes of a new group may need for their first copies.
const startTime = 3 * time.Second

// record makes the spans of a transfer that has just ended.
func (t *transferTracer) record(ctx context.Context, m *transferStats, err error) {
	if errors.Is(err, table.ErrGap) {
		return // Another transfer was faster, or the complete table comes next.
	}
	m.Ended, m.Err, m.FullCopyReason = time.Now(), err, m.fullCopyReason()
	t.mu.Lock()
	defer t.mu.Unlock()
	kind := &t.byTable[m.Kind]
	for _, c := range changeTraceFromProto(m.header.GetTrace()) {
		if m.FromVersion.IsZero() && c.Age > startTime {
			continue // A new node has not lagged behind that change, and would only stretch its trace.
		}
		if c.Version.Compare(m.FromVersion) > 0 && (err == nil || c.Version.Compare(kind.lastFailedVersion) > 0) {
			t.tracer.RecordChange(ctx, m.Transfer, c)
		}
	}
	if m.FullCopyReason != "" && (err == nil || !kind.fullCopyFailed) {
		t.unrecordedFullCopies = append(t.unrecordedFullCopies, m.Transfer)
	}
	if err == nil {
		*kind = tableTraceState{}
	} else if m.header != nil {
		kind.lastFailedVersion, kind.fullCopyFailed = m.ToVersion, kind.fullCopyFailed || m.FullCopyReason != ""
	}
	kind.hadTransfer = true
	if !t.expectsMoreFullCopies() {
		t.recordFullSync(ctx)
	}
}

// expectsMoreFullCopies reports whether more tables may join a full synchronization: the complete tables with which a
// session begins share one trace. t.mu is held.
func (t *transferTracer) expectsMoreFullCopies() bool {
	for _, k := range entry.Kinds() {
		if !t.byTable[k].hadTransfer {
			return len(t.unrecordedFullCopies) < len(entry.Kinds())
		}
	}
	return false
}

// recordFullSync records the copies of complete tables. t.mu is held.
func (t *transferTracer) recordFullSync(ctx context.Context) {
	t.tracer.RecordFullSync(ctx, t.unrecordedFullCopies)
	t.unrecordedFullCopies = nil
}

// endSession records the spans of the full copies that were waiting for other tables.
func (t *transferTracer) endSession(ctx context.Context) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.recordFullSync(ctx)
	for k := range t.byTable {
		t.byTable[k].hadTransfer = false
	}
}
