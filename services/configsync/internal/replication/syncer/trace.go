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
	tabletrace.Copy
	pushed    bool // The master sends it unasked, so Began is at first only the start of the wait for it.
	askedFull bool
	broken    bool // The local table was not complete.
	header    *configsyncv1.TransferHeader
}

// measure begins the measurement of a transfer.
func (se *session) measure(k entry.Kind, askedFull bool) *transferStats {
	tables := se.s.tables
	return &transferStats{
		Copy:      tabletrace.Copy{Kind: k, Master: se.master, From: tables.Snapshot(k).Version(), Began: time.Now()},
		askedFull: askedFull, broken: tables.CheckComplete(k) != nil,
	}
}

// observe returns a function that receives like recv, and measures what arrives.
func (m *transferStats) observe(recv func() (transferPart, error)) func() (transferPart, error) {
	return func() (transferPart, error) {
		p, err := recv()
		if err != nil {
			return nil, err
		}
		m.Bytes += len(p.GetChunk())
		if m.header == nil {
			m.header, m.To = p.GetHeader(), VersionFromProto(p.GetHeader().GetVersion().GetDataVersion())
			if m.pushed {
				m.Began = startOfPush(m.header.GetTrace(), m.Began, time.Now())
			}
		}
		return p, nil
	}
}

// startOfPush returns when the fetch of a pushed transfer began. The master's time of sending makes a slow link
// visible. It counts only within this node's wait, as clocks differ, and as a slow save before is no slow link.
// That wait says nothing if this node's clock was set back meanwhile.
func startOfPush(t *configsyncv1.TransferTrace, waitedSince, arrived time.Time) time.Time {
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
func (m *transferStats) fullCopyReason() tabletrace.Reason {
	switch {
	case !m.header.GetFull():
		return ""
	case m.broken:
		return tabletrace.BrokenTable
	case m.From.IsZero():
		return tabletrace.NoTable
	case m.From == m.To:
		return tabletrace.OtherContent
	case m.askedFull:
		return tabletrace.DeltaRefused
	}
	return tabletrace.NoDelta
}

// transferSpans decides which transfers get spans. All methods may be called concurrently.
type transferSpans struct {
	tracer tabletrace.Tracer

	mu         sync.Mutex
	kinds      [entry.Groups + 1]kindSpans
	fullCopies []tabletrace.Copy // the copies of complete tables that are not recorded yet
}

// kindSpans keeps the retries of a failed transfer from getting spans until one succeeds.
type kindSpans struct {
	failedUpTo entry.Version // The changes up to this version show a failure already.
	fullFailed bool
	answered   bool // A transfer of this session has ended.
}

// record makes the spans of a transfer that has just ended.
func (t *transferSpans) record(ctx context.Context, m *transferStats, err error) {
	if errors.Is(err, table.ErrGap) {
		return // Another transfer was faster, or the complete table comes next.
	}
	m.Ended, m.Err, m.Reason = time.Now(), err, m.fullCopyReason()
	t.mu.Lock()
	defer t.mu.Unlock()
	kind := &t.kinds[m.Kind]
	for _, c := range changesFromProto(m.header.GetTrace()) {
		if c.Version.Compare(m.From) > 0 && (err == nil || c.Version.Compare(kind.failedUpTo) > 0) {
			t.tracer.RecordChange(ctx, m.Copy, c)
		}
	}
	if m.Reason != "" && (err == nil || !kind.fullFailed) {
		t.fullCopies = append(t.fullCopies, m.Copy)
	}
	if err == nil {
		*kind = kindSpans{}
	} else if m.header != nil {
		kind.failedUpTo, kind.fullFailed = m.To, kind.fullFailed || m.Reason != ""
	}
	kind.answered = true
	if !t.awaitsTables() {
		t.recordFull(ctx)
	}
}

// awaitsTables reports whether more tables may join a full synchronization: the complete tables with which a session
// begins share one trace. t.mu is held.
func (t *transferSpans) awaitsTables() bool {
	for _, k := range entry.Kinds() {
		if !t.kinds[k].answered {
			return len(t.fullCopies) < len(entry.Kinds())
		}
	}
	return false
}

// recordFull records the copies of complete tables. t.mu is held.
func (t *transferSpans) recordFull(ctx context.Context) {
	t.tracer.RecordFullSync(ctx, t.fullCopies)
	t.fullCopies = nil
}

// endSession records the spans of the full copies that were waiting for other tables.
func (t *transferSpans) endSession(ctx context.Context) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.recordFull(ctx)
	for k := range t.kinds {
		t.kinds[k].answered = false
	}
}
