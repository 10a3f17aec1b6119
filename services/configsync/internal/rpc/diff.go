package rpc

import (
	"strconv"
	"strings"

	"google.golang.org/grpc"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/services/configsync/internal/replication/syncer"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

const (
	defaultDiffs       = 1000
	maxDiffsPerAnswer  = 256     // the most differences in one answer
	maxDiffAnswerBytes = 1 << 20 // the size after which an answer ends earlier
)

// Diff implements ConfigAdminService.
func (s *Admin) Diff(req *configsyncv1.DiffRequest, stream grpc.ServerStreamingServer[configsyncv1.DiffResponse]) error {
	// This also holds in mode audit, because the given address gets this node's token.
	if err := authz.From(stream.Context()).Strict().CheckSuper(); err != nil {
		return err
	}
	kinds, err := syncer.KindsFromProto("kinds", req.GetKinds())
	switch {
	case err != nil:
		return err
	case req.GetAddress() == "":
		return errdefs.Invalid("address", "is empty")
	case req.GetLimit() < 0:
		return errdefs.Invalid("limit", "%d is negative", req.GetLimit())
	}
	d := &differ{stream: stream, diffsLeftToList: defaultDiffs}
	if req.GetLimit() > 0 {
		d.diffsLeftToList = int(req.GetLimit())
	}
	if err := s.tables.FlushCommits(stream.Context()); err != nil {
		return err
	}
	var summaries []*configsyncv1.DiffSummary
	for _, k := range kinds {
		if err := s.tables.CheckComplete(k); err != nil {
			return err
		}
		there, err := s.peerTables.Pull(stream.Context(), req.GetAddress(), k)
		if err != nil {
			return err
		}
		sum, err := d.diffTable(s.tables.Snapshot(k), there)
		if err != nil {
			return err
		}
		summaries = append(summaries, sum)
	}
	return stream.Send(&configsyncv1.DiffResponse{Differences: d.unsentDiffs, Summaries: summaries})
}

// differ lists differences in answers of some size and counts the rest.
type differ struct {
	stream          grpc.ServerStreamingServer[configsyncv1.DiffResponse]
	diffsLeftToList int // how many differences may still be listed
	unsentDiffs     []*configsyncv1.Difference
	unsentBytes     int // the size of the next answer
}

func (d *differ) diffTable(here, there *table.Table) (*configsyncv1.DiffSummary, error) {
	sum := &configsyncv1.DiffSummary{
		Kind: syncer.KindToProto(here.Kind()),
		Here: syncer.TableVersionToProto(here), There: syncer.TableVersionToProto(there),
	}
	differing := map[string]bool{}
	for x := range table.Diff(here, there) {
		if !differing[x.Key] {
			differing[x.Key] = true
			_, inHere := here.Get(x.Key)
			_, inThere := there.Get(x.Key)
			switch {
			case !inThere:
				sum.OnlyHere++
			case !inHere:
				sum.OnlyThere++
			default:
				sum.Different++
			}
		}
		if d.diffsLeftToList == 0 {
			continue
		}
		d.diffsLeftToList--
		d.unsentDiffs = append(d.unsentDiffs, differenceToProto(x))
		d.unsentBytes += len(x.Key) + len(x.Left) + len(x.Right)
		if len(d.unsentDiffs) == maxDiffsPerAnswer || d.unsentBytes >= maxDiffAnswerBytes {
			if err := d.stream.Send(&configsyncv1.DiffResponse{Differences: d.unsentDiffs}); err != nil {
				return nil, err
			}
			d.unsentDiffs, d.unsentBytes = nil, 0
		}
	}
	sum.Same = int64(here.Len()) - sum.GetOnlyHere() - sum.GetDifferent()
	return sum, nil
}

func differenceToProto(x table.Difference) *configsyncv1.Difference {
	out := &configsyncv1.Difference{Kind: syncer.KindToProto(x.Kind), Key: x.Key, Field: x.Field, Here: x.Left, There: x.Right, QueueId: -1}
	if n, err := strconv.ParseInt(strings.TrimPrefix(x.Field, "queue "), 10, 32); err == nil && x.Kind == entry.ConsumerOffsets {
		out.QueueId = int32(n)
	}
	if level, ok := entry.ParseDelayKey(x.Key); ok && x.Kind == entry.DelayOffsets {
		out.QueueId = level
	}
	return out
}
