package archiver

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// The failures that do not come from the bucket.
var (
	errOtherMaster = errdefs.New(errdefs.FailedPrecondition, "ARCHIVE_OTHER_MASTER",
		"another master has written to the archive, so restores may follow it, and this master deletes nothing").
		WithRemedy("stop the master that does not belong to this broker group, or give it another archive.url; " +
			"then run `tandemctl archive choose --archive URL --epoch ID` with the epoch_id of the right master")
	errNoTables = errdefs.New(errdefs.Unavailable, "ARCHIVE_NO_TABLES",
		"the config sync node has no current tables, so topics, groups, offsets and accounts are not archived").
		WithRemedy("start the config sync node beside this master; `tandemctl config status` says why it does not lead")
	errDamagedMarker = errdefs.New(errdefs.DataLoss, "ARCHIVE_MARK_DAMAGED",
		"a list of objects that are to be deleted is damaged, so nothing is uploaded and no local file is removed").
		WithRemedy("delete that object from the archive; the master deletes it by itself when it is three days old")
	errDamagedIndex = errdefs.New(errdefs.DataLoss, "ARCHIVE_INDEX_DAMAGED",
		"an index is damaged, so its messages cannot be restored, and the objects near it do not expire").
		WithRemedy("put the original object back, or delete it and run `tandemctl archive give-up`")
	errUnreadable = errdefs.New(errdefs.DataLoss, "ARCHIVE_LOG_UNREADABLE", "the log cannot be read for the archive").
			WithRemedy("run `tandemctl scrub` and `tandemctl repair` for this node, or promote another one")
)

const (
	// logRepeatInterval is how long a failure that comes and goes is not logged again.
	logRepeatInterval = 10 * time.Minute
	// maxGaps bounds the gaps in a status, and maxSamples what is remembered of a backlog's age.
	maxGaps, maxSamples = 16, 1024
)

// taskKind is a source of failures. The status shows the first one that has any.
type taskKind int

const (
	taskUpload taskKind = iota
	taskPack
	taskPoint
	taskOtherMaster
	taskRepair
	taskParents
	taskExpire
	taskSize
	taskEpoch
	tasks
)

type failure struct {
	err    *errdefs.Error
	since  time.Time
	logged bool // its reason has been logged, so the end of all failures is logged too
}

func (f failure) toProto() *storagev1.ArchiveFailure {
	return &storagev1.ArchiveFailure{
		Reason: f.err.Reason, Message: errorText(f.err), Remedy: f.err.Remedy, Since: grpcx.Timestamp(f.since),
	}
}

// recordTaskResult updates the status. It logs a reason that no task has had, and the end of all failures.
func (s *session) recordTaskResult(t taskKind, err error) {
	e := errdefs.As(err)
	if e == nil && err != nil {
		e = bucket.ErrUnavailable.Wrap(err)
	}
	s.mu.Lock()
	defer s.publishAndUnlock()
	was := s.failures[t]
	if e == nil {
		s.failures[t] = failure{}
		for _, rare := range []taskKind{taskExpire, taskParents} {
			if f := &s.failures[rare]; was.err != nil && f.err != nil && f.err.Reason == was.err.Reason {
				*f = failure{} // The bucket is back, and this task may not try again for many minutes.
			}
		}
		if was.logged && !slices.ContainsFunc(s.failures[:], func(f failure) bool { return f.err != nil }) {
			s.opts.Log.Info("the archive works again")
		}
		return
	}
	f := failure{e, cmp.Or(was.since, time.Now()), was.logged}
	same := slices.IndexFunc(s.failures[:], func(f failure) bool { return f.err != nil && f.err.Reason == e.Reason })
	last, _ := s.failureLoggedAt.Load(e.Reason)
	if at, _ := last.(time.Time); same >= 0 {
		f.logged = s.failures[same].logged
	} else if time.Since(at) >= logRepeatInterval {
		f.logged = true
		s.failureLoggedAt.Store(e.Reason, time.Now())
		s.opts.Log.Warn("something is wrong with the archive", "reason", e.Reason, "error", errorText(e), "remedy", e.Remedy)
	}
	s.failures[t] = f
}

func errorText(e *errdefs.Error) string { return e.WithRemedy("").Error() }

// checkForOtherMaster reports a failure if another master has written to the archive.
func (s *session) checkForOtherMaster() {
	s.mu.Lock()
	others := slices.DeleteFunc(s.inventory.Newest(), func(e epochs.Key) bool {
		return e == s.epoch || e.Number < s.epoch.Number
	})
	s.progress.isNewestMaster = s.inventory.Leads(s.epoch)
	s.publishAndUnlock()
	if len(others) == 0 {
		s.recordTaskResult(taskOtherMaster, nil)
	} else {
		s.recordTaskResult(taskOtherMaster, errOtherMaster.With("epoch", s.epoch.Number).
			With("epoch_id", fmt.Sprintf("%016x", s.epoch.ID)).With("other_epoch", others[0].Number))
	}
}

// archiveCreatedAt returns the time of the archive's first epoch object.
func (k *bucketInventory) archiveCreatedAt() int64 {
	var first archive.Name
	for _, n := range k.Names {
		// Of two objects for one epoch, the writer may know only the later one.
		if n.Kind == archive.KindEpoch &&
			(first.Kind == "" || cmp.Or(cmp.Compare(n.Epoch.Number, first.Epoch.Number), cmp.Compare(first.Time, n.Time)) < 0) {
			first = n
		}
	}
	return first.Time
}

// uploadProgress is how far a master has archived its log. The tasks measure it, so a status costs little.
type uploadProgress struct {
	measured, isNewestMaster, restorePointPending bool
	archivedUpTo, segmentsEnd, start              int64
	archivedUntilTime, newestPointTime            time.Time
	gaps                                          archive.Cover
	// backlogSamples are the values of Readable that the archive has yet to reach.
	backlogSamples []readableSample
}

type readableSample struct {
	readable int64
	at       time.Time
}

func (p *uploadProgress) addSample(readable int64) {
	if n := len(p.backlogSamples); n == maxSamples || n > 0 && p.backlogSamples[n-1].readable == readable {
		p.backlogSamples = p.backlogSamples[:n-1]
	}
	p.backlogSamples = append(p.backlogSamples, readableSample{readable, time.Now()})
}

func (p *uploadProgress) measure(k *bucketInventory, l archive.Log) {
	if k.listedAt.IsZero() {
		return
	}
	lasting, needed := k.Lasting(), archive.Range{From: k.Floor(l), To: l.Readable}
	unpacked, _ := archive.CoverOf(l.History, lasting, archive.KindIndex, archive.KindGap).Lacks(needed)
	p.segmentsEnd = min(unpacked.From, l.Readable)
	accounted := archive.CoverOf(l.History, lasting, archive.KindIndex, archive.KindTail, archive.KindGap)
	lacking, _ := accounted.Lacks(needed)
	p.measured, p.archivedUpTo = true, min(lacking.From, l.Readable)
	for len(p.backlogSamples) > 0 && p.backlogSamples[0].readable <= p.archivedUpTo {
		p.archivedUntilTime, p.backlogSamples = p.backlogSamples[0].at, p.backlogSamples[1:]
	}
	if p.newestPointTime = (time.Time{}); len(k.Points(l.History)) > 0 {
		p.newestPointTime = time.UnixMilli(k.Points(l.History)[0].Time)
	}
	p.start, p.gaps = 0, nil
	began := k.archiveCreatedAt()
	for _, gap := range archive.CoverOf(l.History, k.Names, archive.KindGap) {
		// A master at a new address repeats the first gap with a later time, until the old objects arrive.
		if last := len(p.gaps) - 1; gap.Object.Time <= began || gap.To <= k.Had.From {
			if gap.From <= p.start && !gap.IsBlockGap() { // Otherwise an operator has given up another part.
				p.start = max(p.start, gap.To)
			}
		} else if last >= 0 && gap.From <= p.gaps[last].To {
			p.gaps[last].To, p.gaps[last].Object = max(gap.To, p.gaps[last].To), gap.Object
		} else {
			p.gaps = append(p.gaps, gap)
		}
	}
}

// Status says what the node knows of the archive. It makes no request, and waits for no task.
func (a *Archiver) Status() *storagev1.ArchiveStatus {
	out, s := &storagev1.ArchiveStatus{Url: a.opts.URL}, a.session.Load()
	if a.opts.CatalogueFailure != nil {
		out.ReadFailure = a.opts.CatalogueFailure()
		out.Failure = out.ReadFailure
	}
	if s == nil {
		return out
	}
	shown := s.publishedStatus.Load()
	if i := slices.IndexFunc(shown.failures[:], func(f failure) bool { return f.err != nil }); i >= 0 {
		out.Failure = shown.failures[i].toProto()
	}
	out.Notes = shown.warningsToProto()
	st, p := a.opts.Node.State(), &shown.progress
	if !s.isMaster() || !s.matchesNodeState(st) {
		return out
	}
	out.Uploads, out.Leads, out.SizeBytes = true, p.isNewestMaster, shown.size.bytes
	out.CompleteOffset, out.StartOffset, out.NewestPoint = p.archivedUpTo, p.start, grpcx.Timestamp(p.newestPointTime)
	out.BehindBytes = max(st.CommitLog.Readable-max(p.archivedUpTo, st.CommitLog.First), 0)
	until := p.archivedUntilTime
	if p.measured && p.archivedUpTo >= st.CommitLog.Readable {
		until = time.Now()
	}
	out.CompleteUntil, out.Behind = grpcx.Timestamp(until), durationpb.New(0)
	if out.BehindBytes > 0 {
		out.Behind = durationpb.New(time.Since(cmp.Or(until, s.startedAt)))
	}
	for _, gap := range p.gaps[max(len(p.gaps)-maxGaps, 0):] {
		if at := time.UnixMilli(gap.Object.Time); time.Since(at) <= a.opts.RestoreWindow {
			out.Gaps = append(out.Gaps,
				&storagev1.ArchiveGap{FromOffset: gap.From, ToOffset: gap.To, Time: grpcx.Timestamp(at)})
		}
	}
	return out
}
