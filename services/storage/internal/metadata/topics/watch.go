package topics

import (
	"cmp"
	"context"
	"errors"
	"io"
	"log/slog"
	"time"

	"google.golang.org/grpc"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/internal/process/loglevel"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics/chunk"
)

// Run follows the table until ctx ends; it returns nil.
func (v *View) Run(ctx context.Context) error {
	pause := backoff.Backoff{Min: minBackoff, Max: maxBackoff}
	complete := true // ask for the entire table
	for {
		began := time.Now()
		err := v.watch(ctx, complete)
		if ctx.Err() != nil {
			return nil //nolint:nilerr // the end was asked for
		}
		v.reportWatchFailure(err)
		// After a gap or a broken answer, the view asks for the entire table.
		complete = v.table.Load() == nil || errors.Is(err, errGap) || errdefs.ClassOf(err) == errdefs.DataLoss
		if time.Since(began) > maxBackoff {
			pause.Reset()
		}
		if !pause.Wait(ctx) {
			return nil
		}
	}
}

// watch takes one transfer after the other. The error says why there are no more.
func (v *View) watch(ctx context.Context, complete bool) (err error) {
	conn, err := v.conns.Get(v.opts.ConfigSyncAddress)
	if err != nil {
		return err
	}
	conn.ResetConnectBackoff() // Run has its own backoff, which is shorter.
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silence := time.AfterFunc(v.opts.StreamIdleTimeout,
		func() { cancel(errStalled.With("after", v.opts.StreamIdleTimeout)) })
	defer silence.Stop()
	defer func() {
		if errors.Is(context.Cause(ctx), errStalled) {
			err = context.Cause(ctx)
		}
	}()
	req := &configsyncv1.WatchRequest{Caller: v.callerIdentity(), Kind: configsyncv1.Kind_KIND_TOPICS}
	if s := v.table.Load(); s != nil && !complete {
		req.Have = &configsyncv1.TableVersion{
			Kind: configsyncv1.Kind_KIND_TOPICS, Sum: s.tableHash, Entries: int64(s.topicCount),
			DataVersion: &configsyncv1.DataVersion{StateVersion: s.version.Epoch, Counter: s.version.Counter, Timestamp: s.version.Timestamp},
		}
	}
	stream, err := configsyncv1.NewConfigSyncServiceClient(conn).Watch(ctx, req)
	if err != nil {
		return err
	}
	for {
		d, err := v.receiveDelta(stream, silence)
		if err == nil {
			err = v.applyDelta(ctx, d)
		}
		if errors.Is(err, io.EOF) {
			err = errEnded
		}
		if err != nil {
			return err
		}
		silence.Stop() // until the next change there is nothing to receive
	}
}

// callerIdentity identifies this storage to its config sync node, which answers in any role.
func (v *View) callerIdentity() *configsyncv1.Caller {
	return &configsyncv1.Caller{Cluster: v.opts.Cluster, BrokerName: v.opts.BrokerName, NodeId: v.opts.NodeID, AnyRole: true}
}

// receiveDelta returns one transfer, or nil if the view is up to date. The stream may be silent between transfers.
func (v *View) receiveDelta(stream grpc.ServerStreamingClient[configsyncv1.WatchResponse], silence *time.Timer) (*chunk.Delta, error) {
	resp, err := stream.Recv()
	if err != nil {
		return nil, err
	}
	h := resp.GetHeader()
	switch {
	case h == nil:
		return nil, errBadAnswer.WithMsg("the configsync's answer does not begin with a header")
	case h.GetVersion().GetKind() != configsyncv1.Kind_KIND_TOPICS:
		return nil, errBadAnswer.WithMsg("the configsync answers with another table").With("kind", h.GetVersion().GetKind())
	case h.GetUnchanged():
		return nil, nil
	}
	var a chunk.Assembler
	for {
		silence.Reset(v.opts.StreamIdleTimeout)
		if b := resp.GetChunk(); len(b) > 0 {
			if err := a.Add(b); err != nil {
				return nil, err
			}
		}
		if a.Done() {
			break
		}
		if resp, err = stream.Recv(); err != nil {
			return nil, err
		}
		if resp.GetHeader() != nil {
			return nil, errBadAnswer.WithMsg("a second header in the middle of the configsync's answer")
		}
	}
	d, err := a.Delta()
	if err != nil {
		return nil, err
	}
	if d.IsFullTable != h.GetFull() || d.To != versionFromProto(h.GetVersion().GetDataVersion()) ||
		d.TableHash != h.GetVersion().GetSum() {
		return nil, errBadAnswer.WithMsg("header and content of the configsync's answer contradict each other")
	}
	return d, nil
}

// applyDelta publishes the table after a change. A nil change confirms the current table.
func (v *View) applyDelta(ctx context.Context, d *chunk.Delta) error {
	old := v.table.Load()
	if d == nil && old == nil {
		return errBadAnswer.WithMsg("the configsync says that nothing has changed since nothing")
	}
	result := resultUnchanged
	if d != nil {
		next, err := old.apply(d)
		if err != nil {
			return err
		}
		v.table.Store(next)
		v.snapshotCount.Advance(v.snapshotCount.Load() + 1)
		result = resultDelta
		if d.IsFullTable {
			result = resultFull
		}
	}
	v.metrics.countTransfer(ctx, result)
	v.mu.Lock()
	v.state.UpToDate, v.state.LastAnswerAt, v.state.Reason, v.state.Remedy = true, time.Now(), "", ""
	v.mu.Unlock()
	if v.failureLog.Worked() {
		v.opts.Log.Info("follows the topic table", slog.String("configsync", v.opts.ConfigSyncAddress), slog.Int("topics", v.table.Load().topicCount))
	}
	return nil
}

// reportWatchFailure records and logs why the view is not kept up to date.
func (v *View) reportWatchFailure(err error) {
	reason, remedy := cmp.Or(errdefs.ReasonOf(err), errdefs.ClassOf(err).String()), ""
	if e := errdefs.As(err); e != nil {
		remedy = e.Remedy
	}
	v.metrics.countWatchFailure(reason)
	v.mu.Lock()
	v.state.UpToDate, v.state.Reason, v.state.Remedy = false, reason, cmp.Or(remedy, errConnecting.Remedy)
	v.mu.Unlock()
	var timeout time.Duration // A restart, or a rotation of the cluster key, explains a short failure.
	if reason == grpcx.ReasonUnreachable || reason == grpcx.ErrDraining.Reason || reason == rights.ErrKeyRemoved.Reason {
		timeout = loglevel.WarnAfter
	}
	v.opts.Log.Log(context.Background(), v.failureLog.FailedWithWarnDelay(timeout, reason),
		"the topic table is not followed",
		slog.String("configsync", v.opts.ConfigSyncAddress), slog.Bool("known", v.table.Load() != nil),
		slog.Any("error", err))
}

func versionFromProto(v *configsyncv1.DataVersion) chunk.Version {
	return chunk.Version{Epoch: v.GetStateVersion(), Counter: v.GetCounter(), Timestamp: v.GetTimestamp()}
}
