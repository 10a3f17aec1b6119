package repair

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
)

// maxFindings bounds what one repair deals with.
const maxFindings = 100_000

// Request is one repair.
type Request struct {
	SourceAddress string // gRPC address
	From, To      int64  // both 0: everything that a scrub finds
	DryRun        bool
	ScrubRate     int64                     // the scrub's bytes per second
	OnFinding     func(check.Finding) error // gets each finding of the scrub
	OnProgress    func(offset, to int64)    // gets the scrub's progress; may be nil
	OnRangeResult func(RangeResult) error
}

// RangeResult says what was done with one range of the log.
type RangeResult struct {
	From, To       int64
	ChangedBytes   int64    // bytes that were, or with DryRun would be, replaced
	RewrittenUnits int      // units that were written again
	BackupFiles    []string // the files below repair/ that have the old bytes
	Err            error    // why the range, or the rest of it, was not repaired
}

// Summary adds up the RangeResults of a repair.
type Summary struct {
	RepairedRanges, UnrepairedRanges int64
	ChangedBytes, RewrittenUnits     int64
}

// job is a Request under way.
type job struct {
	*Repairer
	Request

	sourceState      epoch.PeerState
	divergesAt       int64 // below this offset, both logs have the same history
	commonEpochCount int
	damagedRanges    []logRange // the ranges to be replaced, sorted
	nearbyDamage     []logRange // damaged ranges nearby, which are not replaced
	damagedUnits     []check.Finding
	summary          Summary
}

type logRange struct{ from, to int64 }

// Repair carries out r. An error means that the repair could not begin or not finish. A range that cannot be repaired
// is passed to OnRangeResult with its own error.
func (k *Repairer) Repair(ctx context.Context, r Request) (Summary, error) {
	if !k.jobMu.TryLock() {
		return Summary{}, ErrBusy
	}
	defer k.jobMu.Unlock()
	j := &job{Repairer: k, Request: r}
	if err := j.findDivergence(ctx); err != nil {
		return j.summary, err
	}
	if err := j.findDamage(ctx); err != nil {
		return j.summary, err
	}
	for _, s := range j.damagedRanges {
		if err := j.reportRange(ctx, j.repairRange(ctx, s)); err != nil {
			return j.summary, err
		}
	}
	for _, u := range j.damagedUnits {
		if err := j.reportRange(ctx, j.repairUnit(u)); err != nil {
			return j.summary, err
		}
	}
	return j.summary, nil
}

// findDivergence finds out up to where the source has this node's history.
func (j *job) findDivergence(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	var err error
	if j.sourceState, err = j.opts.PeerClient.Promise(ctx, j.SourceAddress, j.opts.Identity); err != nil {
		return j.explainRefusal(err)
	}
	if size := j.log.FileSize(); j.sourceState.FileSize != size {
		return ErrHistoryDiffers.With("file_size", size).With("source_file_size", j.sourceState.FileSize)
	}
	j.divergesAt, j.commonEpochCount = epochs.Divergence(j.opts.Epochs(), j.log.Written().Load(), j.sourceState.Epochs,
		j.sourceState.End)
	return nil
}

// explainRefusal says why the source does not answer, from this node's view: the source's own errors name this node.
func (j *job) explainRefusal(err error) error {
	switch e := errdefs.As(err); {
	case e == nil:
	case e.Reason == epoch.ReasonWrongCluster:
		return ErrWrongCluster.With("source", j.SourceAddress).With("source_cluster", e.Meta["cluster"]).With("source_broker_name", e.Meta["broker_name"]).
			With("cluster", j.opts.Identity.Cluster).With("broker_name", j.opts.Identity.BrokerName)
	case e.Field == "node_id":
		return errdefs.Invalid("source", "the node at %s has the brokerId %d of this one: it is this node, or one of another group", j.SourceAddress, j.opts.Identity.NodeID).
			WithRemedy("name another node of this one's group as the source")
	}
	return fmt.Errorf("ask the source at %s: %w", j.SourceAddress, err)
}

// findDamage fills in the ranges and units that are to be repaired.
func (j *job) findDamage(ctx context.Context) error {
	s := check.ScrubOptions{
		From: j.From, To: j.To, BytesPerSecond: j.ScrubRate, OnProgress: j.OnProgress, OnFinding: j.addFinding,
	}
	if j.From == 0 && j.To == 0 {
		_, err := j.scrub(ctx, s)
		return err
	}
	a, b, err := j.opts.Scrubber.AlignToRecords(ctx, j.From, j.To)
	if err != nil {
		return err
	}
	// Damage near the range must not be taken for another history.
	s.From, s.To = max(a-compareMargin, j.log.FirstOffset()), min(b+compareMargin, j.log.Written().Load())
	s.OnFinding = func(f check.Finding) error {
		if f.Kind == check.BadRecord {
			j.damagedRanges = append(j.damagedRanges, logRange{f.Offset, f.End})
		}
		return nil
	}
	if _, err := j.opts.Scrubber.Run(ctx, s); err != nil {
		return err
	}
	j.damagedRanges = slices.DeleteFunc(j.damagedRanges, func(s logRange) bool { return s.from < b && s.to > a })
	j.nearbyDamage = append(j.nearbyDamage, j.damagedRanges...)
	j.damagedRanges = []logRange{{a, b}}
	return nil
}

func (j *job) addFinding(f check.Finding) error {
	if len(j.damagedRanges)+len(j.damagedUnits) >= maxFindings {
		return errdefs.Newf(errdefs.ResourceExhausted, "TOO_DAMAGED", "there are more than %d damages", maxFindings).
			WithRemedy("empty the folder and let the node follow anew")
	}
	if f.Kind == check.BadRecord {
		if n := len(j.damagedRanges); n > 0 && j.damagedRanges[n-1].to == f.Offset {
			j.damagedRanges[n-1].to = f.End
		} else {
			j.damagedRanges = append(j.damagedRanges, logRange{f.Offset, f.End})
		}
	} else {
		j.damagedUnits = append(j.damagedUnits, f)
	}
	return j.OnFinding(f)
}

// reportRange counts, logs and reports r.
func (j *job) reportRange(ctx context.Context, r RangeResult) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if r.Err != nil && !j.canContinueAfter(r.Err) {
		return r.Err
	}
	j.summary.ChangedBytes += r.ChangedBytes
	j.summary.RewrittenUnits += int64(r.RewrittenUnits)
	if r.Err == nil {
		j.summary.RepairedRanges++
	} else {
		j.summary.UnrepairedRanges++
	}
	if !j.DryRun {
		j.metrics.countRange(r.ChangedBytes, r.Err != nil)
		log := j.opts.Log.With(slog.String("source", j.SourceAddress), slog.Int64("from", r.From),
			slog.Int64("to", r.To), slog.Int64("changed", r.ChangedBytes), slog.Int("units", r.RewrittenUnits))
		if r.Err != nil {
			log.WarnContext(ctx, "range left as it is", slog.String("reason", errdefs.ReasonOf(r.Err)), slog.Any("error", r.Err))
		} else {
			j.opts.Damage.RemoveRepaired(r.From, r.To)
			log.InfoContext(ctx, "range repaired")
		}
	}
	return j.OnRangeResult(r)
}

// canContinueAfter reports whether the next range is worth a try after err.
func (j *job) canContinueAfter(err error) bool {
	switch errdefs.ClassOf(err) {
	case errdefs.FailedPrecondition, errdefs.OutOfRange, errdefs.Aborted, errdefs.Unavailable, errdefs.ResourceExhausted:
		return true
	case errdefs.DataLoss:
		return errdefs.ReasonOf(err) != "LOG_FAULTED"
	default:
		return false
	}
}

// repairUnit writes the unit of a valid record again.
func (j *job) repairUnit(f check.Finding) RangeResult {
	r := RangeResult{From: f.Offset, To: f.End}
	switch {
	case f.Kind == check.UnitStray:
		r.Err = ErrNoRecord.With("topic", f.Topic).With("queue", f.QueueID).With("queue_offset", f.QueueOffset).With("offset", f.Offset)
	case j.DryRun:
		r.RewrittenUnits = 1
	default:
		r.RewrittenUnits, r.Err = j.opts.Queues.Repair(f.Offset, f.End)
	}
	return r
}
