package repair

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"go.opentelemetry.io/otel/metric"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog/overwrite"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
	"github.com/tandemlog/tandem/services/storage/internal/integrity/check"
)

// Errors.
var (
	// ErrBusy says that another scrub or repair runs.
	ErrBusy = errdefs.New(errdefs.Aborted, "ALREADY_CHECKING", "another scrub or repair is under way on this node").
		WithRemedy("wait until it has ended, or end it")
	// ErrHistoryDiffers says that the source's log has diverged from the local log in the range.
	ErrHistoryDiffers = errdefs.New(errdefs.FailedPrecondition, "HISTORY_DIFFERS", "the source has another history there").
				WithRemedy("name a node that has followed the same master; `tandemctl status` shows the epochs of each")
	// ErrWrongCluster says that the source belongs to another broker group.
	ErrWrongCluster = errdefs.New(errdefs.FailedPrecondition, epoch.ReasonWrongCluster, "the source belongs to another cluster or broker").
			WithRemedy("name a node of this one's group as the source")
	// ErrSourceLacks says that the source does not have the range.
	ErrSourceLacks = errdefs.New(errdefs.OutOfRange, "SOURCE_LACKS", "the source does not have these bytes").
			WithRemedy("name a node that has, or wait until it has caught up")
	// ErrDamaged says that the source's bytes are not valid records.
	ErrDamaged = errdefs.New(errdefs.DataLoss, "SOURCE_DAMAGED", "the source's bytes are damaged too").
			WithRemedy("repair the source from a third node, or name that one")
	// ErrChanged says that the fetched bytes do not match the source's checksum.
	ErrChanged = errdefs.New(errdefs.Aborted, "SOURCE_CHANGED", "what arrived is not what the source has").WithRemedy("run it again")
	// ErrNoRecord says that the log has no record for a queue's unit.
	ErrNoRecord = errdefs.New(errdefs.DataLoss, "UNIT_WITHOUT_RECORD", "the log has no record for this unit").
			WithRemedy("stop the node, remove the folder of the queue and start it: the queue is built anew from the log")
)

// PeerClient calls the other storages.
type PeerClient interface {
	// Promise with the zero epoch only asks for the peer's state.
	Promise(ctx context.Context, addr string, r epoch.PromiseRequest) (epoch.PeerState, error)
	RangeChecksum(ctx context.Context, addr string, from, to, stretch int64) ([]uint32, int64, error)
	// Range returns the bytes [from, to) of the log of addr.
	Range(ctx context.Context, addr string, from, to int64) ([]byte, error)
}

// Log is the log that is repaired.
type Log interface {
	check.LiveLog
	Overwrite(offset int64, data []byte, keep int64) (overwrite.Result, error)
}

// Queues are the consume queues.
type Queues interface {
	// Repair durably rewrites the wrong units of the records in [from, to), and returns their number.
	Repair(from, to int64) (int, error)
}

// DamageList has the known damage of this node.
type DamageList interface {
	AddFinding(f check.Finding)
	// RemoveStale removes the places in [from, to) that a complete scrub, which began at since, has not found again.
	RemoveStale(from, to int64, since time.Time)
	RemoveRepaired(from, to int64)
}

// Options of a Repairer.
type Options struct {
	Identity       epoch.PromiseRequest  // identifies this node to the source
	Epochs         func() epochs.History // returns this node's epoch history
	MaxBackupBytes int64                 // bounds the saved copies of replaced bytes
	Log            *slog.Logger
	Meter          metric.Meter
	Scrubber       *check.Scrubber
	Queues         Queues
	PeerClient     PeerClient
	Damage         DamageList
	// OnReplaced, which may be nil, gets each range of complete records that now has the source's bytes.
	OnReplaced func(from, to int64)
}

// Repairer scrubs and repairs, one at a time.
type Repairer struct {
	opts    Options
	log     Log
	metrics *metrics
	jobMu   sync.Mutex
}

// New makes a Repairer.
func New(o Options, log Log) (*Repairer, error) {
	o.Log = cmp.Or(o.Log, slog.New(slog.DiscardHandler))
	o.Log = o.Log.With("component", "repair")
	m, err := newMetrics(o.Meter)
	if err != nil {
		return nil, err
	}
	return &Repairer{opts: o, log: log, metrics: m}, nil
}

// Scrub checks the log and updates the list of known damage. It returns ErrBusy during another scrub or repair.
func (k *Repairer) Scrub(ctx context.Context, s check.ScrubOptions) (check.ScrubResult, error) {
	if !k.jobMu.TryLock() {
		return check.ScrubResult{}, ErrBusy
	}
	defer k.jobMu.Unlock()
	return k.scrub(ctx, s)
}

func (k *Repairer) scrub(ctx context.Context, s check.ScrubOptions) (check.ScrubResult, error) {
	emit, began := s.OnFinding, time.Now()
	s.OnFinding = func(f check.Finding) error {
		k.opts.Damage.AddFinding(f)
		k.opts.Log.WarnContext(ctx, "damage found", slog.String("kind", f.Kind.String()),
			slog.String("place", f.Location()), slog.Int64("offset", f.Offset), slog.String("detail", f.Detail))
		return emit(f)
	}
	out, err := k.opts.Scrubber.Run(ctx, s)
	if err == nil {
		k.opts.Damage.RemoveStale(out.From, out.To, began)
		k.opts.Log.InfoContext(ctx, "log scrubbed", slog.Int64("from", out.From), slog.Int64("to", out.To),
			slog.Int64("records", out.RecordCount), slog.Int64("damages", out.DamageCount))
	}
	return out, err
}
