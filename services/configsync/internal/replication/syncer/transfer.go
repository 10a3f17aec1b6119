package syncer

import (
	"context"
	"errors"
	"io"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/tabletrace"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/chunk"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// Errors of a transfer.
var (
	errBadAnswer = errdefs.New(errdefs.DataLoss, "BAD_ANSWER", "the answer is malformed").
			WithRemedy("both nodes should run the same version")
	errPeerTableBroken = errdefs.New(errdefs.FailedPrecondition, "BROKEN_THERE", "the other node's own table is broken")
	errStalled         = errdefs.New(errdefs.DeadlineExceeded, "STALLED", "the other node was silent in the middle of an answer")
	errStopped         = table.ErrIncomplete.WithMsg("the answer stopped in the middle")
)

// transferPart is a message of Fetch or Watch.
type transferPart interface {
	GetHeader() *configsyncv1.TransferHeader
	GetChunk() []byte
}

// applyTransfer receives one transfer and merges it. If it returns nil, the saved table has all that was sent.
func (se *session) applyTransfer(
	ctx context.Context, m *transferStats, recv func() (transferPart, error), dog *grpcx.Watchdog,
) (err error) {
	s, k, st := se.syncer, m.Kind, se.syncer.tableStates[m.Kind]
	defer func() { s.transferTracer.record(ctx, m, stallErrorOr(dog, err)) }()
	h, d, err := receiveTransfer(k, m.measuringRecv(recv), dog)
	if err == nil {
		err = s.checkEpoch(h.GetEpoch())
	}
	if err != nil {
		return err
	}
	m.FetchedAt = time.Now()
	dog.Rest()        // The master has sent all, and the storage may take any time.
	st.mergeMu.Lock() // A round and the watch stream may bring the same transfer.
	defer st.mergeMu.Unlock()
	own := s.tables.Snapshot(k)
	m.FromVersion = own.Version()
	if d == nil || s.tables.CheckComplete(k) == nil && own.Version().Equal(d.To) && own.ContentHash() == d.TableHash {
		st.RecordSuccess(ResultUnchanged)
		return nil
	}
	if err := se.awaitStorageCatchUp(ctx, own.Version().Epoch, h); err != nil {
		return err
	}
	report, err := se.applyDelta(tracing.Untraced(ctx), d) // The measurement has the time of the save.
	if err != nil {
		return err
	}
	if d.Full {
		st.RecordSuccess(ResultFull)
	} else {
		st.RecordSuccess(ResultDelta)
	}
	if report.LocalOffsetsAhead > 0 || report.ContentDiffers {
		se.roundWanted.Send() // The round lets the master notice the offsets that are ahead here.
	}
	return nil
}

// receiveTransfer reads one transfer; the delta is nil where the sender says that nothing has changed.
func receiveTransfer(
	k entry.Kind, recv func() (transferPart, error), dog *grpcx.Watchdog,
) (*configsyncv1.TransferHeader, *table.Delta, error) {
	p, err := recv()
	if err != nil {
		return nil, nil, eofAsIncomplete(err)
	}
	dog.Start()
	h := p.GetHeader()
	switch {
	case h == nil:
		return nil, nil, errBadAnswer.WithMsg("the answer does not begin with a header")
	case h.GetVersion().GetKind() != KindToProto(k):
		return nil, nil, table.ErrKind.With("kind", k).With("got", h.GetVersion().GetKind())
	case h.GetUnchanged():
		return h, nil, nil
	}
	a := chunk.NewDeltaAssembler(k)
	for {
		if b := p.GetChunk(); len(b) > 0 {
			if err := a.Add(b); err != nil {
				return nil, nil, err
			}
		}
		if a.Done() {
			break
		}
		if p, err = recv(); err != nil {
			return nil, nil, eofAsIncomplete(err)
		}
		dog.Start()
		if p.GetHeader() != nil {
			return nil, nil, errBadAnswer.WithMsg("a second header in the middle of an answer")
		}
	}
	d, err := a.Delta()
	if err != nil {
		return nil, nil, err
	}
	if v := h.GetVersion(); d.Full != h.GetFull() || !d.To.Equal(VersionFromProto(v.GetDataVersion())) || d.TableHash != v.GetSum() {
		return nil, nil, errBadAnswer.WithMsg("header and content contradict each other")
	}
	return h, d, nil
}

func eofAsIncomplete(err error) error {
	if errors.Is(err, io.EOF) {
		return errStopped
	}
	return err
}

// fetchAndMerge asks for one table and merges it.
func (se *session) fetchAndMerge(ctx context.Context, k entry.Kind, have *configsyncv1.TableVersion) error {
	ctx, dog := grpcx.NewWatchdog(ctx, se.syncer.opts.SilenceTimeout, errStalled)
	defer dog.End()
	dog.Start()
	req := &configsyncv1.FetchRequest{Caller: se.syncer.identity(false), Kind: KindToProto(k), Have: have}
	m := se.newTransferStats(k, have == nil)
	stream, err := se.client.Fetch(tracing.Untraced(ctx), req)
	if err != nil {
		return stallErrorOr(dog, err)
	}
	return stallErrorOr(dog, se.applyTransfer(ctx, m, func() (transferPart, error) { return stream.Recv() }, dog))
}

// applyInlineDelta merges the delta that came with the answer of Check. It returns ErrGap if there is none, or if it
// does not begin at the local version.
func (se *session) applyInlineDelta(
	ctx context.Context, k entry.Kind, c *configsyncv1.KindCheck, epoch int64, asked time.Time,
) error {
	if len(c.GetDelta()) == 0 {
		return table.ErrGap
	}
	ctx, dog := grpcx.NewWatchdog(ctx, se.syncer.opts.SilenceTimeout, errStalled)
	defer dog.End()
	m := se.newTransferStats(k, false)
	m.Began = asked
	h := &configsyncv1.TransferHeader{Version: c.GetVersion(), Epoch: epoch, Trace: c.GetTrace()}
	p := &configsyncv1.FetchResponse{Header: h, Chunk: c.GetDelta()}
	return stallErrorOr(dog, se.applyTransfer(ctx, m, func() (transferPart, error) { return p, nil }, dog))
}

// Pull returns a peer's table, whatever the peer's role.
func (s *Syncer) Pull(ctx context.Context, addr string, k entry.Kind) (*table.Table, error) {
	_, span := s.opts.Tracer.StartStep(ctx, tabletrace.FetchSpan,
		append(tracing.Server(addr), tabletrace.TableAttr(k))...)
	var m transferStats
	t, err := s.pull(tracing.Untraced(ctx), addr, k, &m)
	span.SetAttributes(tabletrace.VersionAttr(m.ToVersion), tabletrace.BytesKey.Int(m.Bytes))
	tracing.End(span, err)
	return t, err
}

func (s *Syncer) pull(ctx context.Context, addr string, k entry.Kind, m *transferStats) (*table.Table, error) {
	client, err := s.dial(addr)
	if err != nil {
		return nil, err
	}
	ctx, dog := grpcx.NewWatchdog(ctx, s.opts.SilenceTimeout, errStalled)
	defer dog.End()
	dog.Start()
	stream, err := client.Fetch(ctx, &configsyncv1.FetchRequest{Caller: s.identity(true), Kind: KindToProto(k)})
	if err != nil {
		return nil, stallErrorOr(dog, err)
	}
	_, d, err := receiveTransfer(k, m.measuringRecv(func() (transferPart, error) { return stream.Recv() }), dog)
	switch {
	case err != nil:
		return nil, stallErrorOr(dog, err)
	case d == nil || !d.Full:
		return nil, errBadAnswer.WithMsg("the complete table was asked for")
	}
	return d.Table()
}

// localVersion returns the version of a local table for a request. It returns nil if the table is broken, so that the
// request asks for the complete table.
func (s *Syncer) localVersion(k entry.Kind) *configsyncv1.TableVersion {
	if s.tables.CheckComplete(k) != nil {
		return nil
	}
	return TableVersionToProto(s.tables.Snapshot(k))
}

// localVersions returns the version of each kind; a broken table's version is zero.
func (s *Syncer) localVersions(ks []entry.Kind) []*configsyncv1.TableVersion {
	var out []*configsyncv1.TableVersion
	for _, k := range ks {
		v := s.localVersion(k)
		if v == nil {
			v = &configsyncv1.TableVersion{Kind: KindToProto(k)}
		}
		out = append(out, v)
	}
	return out
}

// stallErrorOr returns errStalled if the watchdog has ended the call, and otherwise err.
func stallErrorOr(dog *grpcx.Watchdog, err error) error {
	if cause := dog.Cause(err); errors.Is(cause, errStalled) {
		return cause
	}
	return err
}
