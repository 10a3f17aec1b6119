package archiver

import (
	"cmp"
	"context"
	"maps"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
)

const (
	// pointInterval is the time between two restore points, unless six upload intervals are shorter. A point is taken
	// sooner if topics, groups or accounts change, or if a consumer group starts or is reset.
	pointInterval = 30 * time.Second
	// tablesGrace is how long config sync may take to lead before that is a failure.
	tablesGrace = 10 * time.Second
	// tablesTimeout bounds the calls for one point.
	tablesTimeout = time.Minute
)

// restorePointWriter is the task that takes and uploads restore points.
type restorePointWriter struct {
	*session
	// lastBuiltPoint is the newest restore point, with the versions of its tables. pendingBody is nil after its upload.
	lastBuiltPoint    archive.Name
	lastPointVersions TableVersions
	pendingBody       []byte

	queueStartsLogOffset int64
	queueStarts          []object.Start
	lastPointAccounts    []byte
	failingSince         time.Time // since when no point can be taken
}

func (p *restorePointWriter) step(ctx context.Context) error {
	if p.pendingBody != nil {
		return p.uploadIfLogArchived(ctx)
	}
	err := p.buildPointIfDue(ctx)
	switch {
	case err == nil:
		p.failingSince = time.Time{}
	case p.failingSince.IsZero():
		p.failingSince = time.Now()
		return errLogChanged
	case time.Since(p.failingSince) < tablesGrace:
		return errLogChanged
	default:
		return err
	}
	if p.pendingBody == nil {
		return nil
	}
	defer p.wakeUpload.Send()
	return p.uploadIfLogArchived(ctx)
}

func (p *restorePointWriter) buildPointIfDue(ctx context.Context) error {
	age := time.Duration(nowMillis()-p.lastBuiltPoint.Time) * time.Millisecond
	var listed, hasPoint bool
	var log archive.Range
	err := p.withInventory(func(k *bucketInventory, l archive.Log) {
		listed, log = !k.listedAt.IsZero(), archive.Range{From: max(l.First, k.Floor(l)), To: l.Readable}
		hasPoint = len(k.Points(l.History)) > 0 // The bucket may have been emptied.
	})
	// A clock that was set back must not stop the restore points. Half an interval lets each regular step through.
	if err != nil || !listed || age.Abs() < p.opts.UploadInterval/2 {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, tablesTimeout)
	defer cancel()
	v, err := p.tableVersions(ctx)
	if err != nil {
		return err
	}
	changed := log != p.lastBuiltPoint.Range || v.Offsets != p.lastPointVersions.Offsets ||
		v.AckProgressVersion != p.lastPointVersions.AckProgressVersion
	urgent := v.TopicsAndGroups != p.lastPointVersions.TopicsAndGroups || v.Accounts != p.lastPointVersions.Accounts ||
		v.GroupStartsVersion != p.lastPointVersions.GroupStartsVersion
	if p.lastBuiltPoint.Kind != "" && hasPoint && !urgent &&
		(!changed || age.Abs() < min(pointInterval, 6*p.opts.UploadInterval)) {
		return nil
	}
	src := &restorePointBuilder{
		restorePointWriter: p, ctx: ctx, currentVersions: v, point: object.Point{Tables: map[string][]byte{}},
	}
	n := archive.TakePoint(p.epoch, src)
	if src.err != nil {
		return src.err
	}
	// The config sync node must have been the leader during all exports, without a restart.
	if after, err := p.tableVersions(ctx); err != nil || after.ConfigSyncStartTime != v.ConfigSyncStartTime {
		return cmp.Or(err, errLogChanged)
	}
	p.lastBuiltPoint, p.lastPointVersions, p.pendingBody, p.lastPointAccounts = n, v,
		src.point.Encode(), src.point.Accounts
	return nil
}

// tableVersions fails unless the tables are current.
func (s *session) tableVersions(ctx context.Context) (TableVersions, error) {
	v, err := s.opts.Tables.Versions(ctx, s.epoch.Number)
	if err != nil {
		return v, errNoTables.Wrap(err)
	}
	return v, nil
}

func (p *restorePointWriter) uploadIfLogArchived(ctx context.Context) error {
	var covered bool
	err := p.withInventory(func(k *bucketInventory, l archive.Log) {
		covered = k.isFresh() && k.MayWrite(l, p.lastBuiltPoint)
		first := l.First
		if l.First = p.lastBuiltPoint.From; !covered && k.isFresh() && !k.MayRemove(l, first) {
			p.lastBuiltPoint, p.pendingBody = archive.Name{}, nil // A part of its range is lost.
		}
		p.progress.restorePointPending = !covered
	})
	if err != nil || !covered {
		return err
	}
	if err := p.uploadObject(ctx, p.lastBuiltPoint, p.pendingBody); err != nil {
		return err
	}
	p.pendingBody = nil
	return nil
}

// restorePointBuilder fills a restore point for [archive.TakePoint], and keeps the first error.
type restorePointBuilder struct {
	*restorePointWriter
	ctx             context.Context //nolint:containedctx // archive.Source has no place for it
	currentVersions TableVersions
	point           object.Point
	err             error
}

func (s *restorePointBuilder) First() (first int64) {
	var local int64
	var floor archive.Name
	s.err = s.withInventory(func(k *bucketInventory, l archive.Log) {
		local, first, s.point.FileSize = l.First, max(l.First, k.Floor(l)), l.FileSize
		for _, n := range k.Points(l.History) {
			s.point.Notes.Previous = cmp.Or(s.point.Notes.Previous, n.Time)
			if n.From == first {
				floor = n
			}
		}
	})
	if s.err != nil || first == s.queueStartsLogOffset {
		s.point.Starts = s.queueStarts
		return first
	}
	s.point.Starts, s.err = s.findQueueStarts(first, local, floor)
	if s.err == nil {
		s.queueStartsLogOffset, s.queueStarts = first, s.point.Starts
	}
	return first
}

// findQueueStarts returns where the queues start at the first offset of a restore point. If the node has older files,
// the earlier point with that offset spares it a search in every queue.
func (s *restorePointBuilder) findQueueStarts(first, local int64, earlier archive.Name) ([]object.Start, error) {
	if first > local {
		if point, err := s.archive.ReadPoint(s.ctx, earlier); !remote.Unreadable(err) {
			return point.Starts, err
		}
	}
	starts, err := s.opts.Node.QueueStarts(first)
	if err != nil {
		return nil, errNoTables.WithMsg("the starts of the queues are not known").Wrap(err).
			WithRemedy("see what `tandemctl status` says about this node's retention and queues")
	}
	return starts, nil
}

func (s *restorePointBuilder) SaveOffsets() {
	s.point.Notes.OffsetsTime, s.point.Notes.Keep = nowMillis(), s.retentions.Load().defaultMillis
	s.exportTables(configsyncv1.Kind_KIND_CONSUMER_OFFSETS, configsyncv1.Kind_KIND_DELAY_OFFSETS)
}

func (s *restorePointBuilder) Readable() (readable int64) {
	s.err = cmp.Or(s.err, s.withInventory(func(_ *bucketInventory, l archive.Log) { readable = l.Readable }))
	return readable
}

func (s *restorePointBuilder) SaveTables() {
	s.exportTables(configsyncv1.Kind_KIND_TOPICS, configsyncv1.Kind_KIND_SUBSCRIPTION_GROUPS)
	switch {
	case s.err != nil, s.currentVersions.Accounts == "":
	case s.currentVersions.Accounts == s.lastPointVersions.Accounts: // Each export is a line in the audit log.
		s.point.Accounts = s.lastPointAccounts
	default:
		if s.point.Accounts, s.err = s.opts.Tables.Accounts(s.ctx); s.err != nil {
			s.err = errNoTables.Wrap(s.err)
		}
	}
}

func (s *restorePointBuilder) Now() int64 { return nowMillis() }

func (s *restorePointBuilder) exportTables(kinds ...configsyncv1.Kind) {
	if s.err != nil {
		return
	}
	files, err := s.opts.Tables.Export(s.ctx, kinds...)
	if err != nil {
		s.err = errNoTables.Wrap(err)
	}
	maps.Copy(s.point.Tables, files)
}
