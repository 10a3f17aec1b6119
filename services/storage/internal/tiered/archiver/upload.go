package archiver

import (
	"context"
	"errors"
	"io"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/parents"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

const (
	// tailSize bounds a tail, unless a single record is larger.
	tailSize = 16 << 20
	// readSize is how much of the log is read at a time.
	readSize = 256 << 10
	// masterCheckIntervals is after how many intervals a master that has something to write looks for another master.
	masterCheckIntervals = 12
	// idleMasterCheckIntervals applies to an idle master, which must notice that its bucket was emptied.
	idleMasterCheckIntervals = 120
	// maxCredit bounds the bytes that may be read beyond the backlog's rate because the log has grown.
	maxCredit = 256 << 20
	// buffersAge is the time after which a task lets go of its buffers, so that a quiet node does not hold them.
	buffersAge = time.Minute
)

// buffers is the memory that a task keeps from one step to the next.
type buffers struct {
	object.Buffers
	allocatedAt time.Time
}

func (b *buffers) releaseIfOld() {
	if time.Since(b.allocatedAt) >= buffersAge {
		*b = buffers{allocatedAt: time.Now()}
	}
}

// uploader is the task that lists the bucket, and writes the epoch, gaps and tails.
type uploader struct {
	*session
	lastReadable      int64 // Readable at the last step; what the archive lacks below it is a backlog
	epochsCheckedAt   time.Time
	hasUploaded       bool
	deletionMarkerErr error
	buffers           buffers
	// unreadableTails are the tails that buildSegmentFromTails could not read.
	unreadableTails []archive.Name
}

// step writes until the archive has what is readable now, or the next bytes are left to their segment.
func (u *uploader) step(ctx context.Context) error {
	u.buffers.releaseIfOld()
	backlog, err := u.refreshInventoryIfNeeded(ctx)
	for err == nil {
		var due []archive.Name
		if due, err = u.dueUploads(); err != nil || len(due) == 0 {
			break
		}
		if due[len(due)-1].Kind == archive.KindIndex {
			u.wakeSegmentWriter.Send()
		}
		n := due[0]
		if n.Kind == archive.KindIndex || n.Kind == archive.KindTail && n.From >= u.lastReadable {
			break
		}
		if err = u.upload(ctx, n, backlog); err == nil && u.deletionMarkerErr == nil {
			u.hasUploaded = true
			u.recordTaskResult(taskUpload, nil) // A backlog can make the step last for hours.
			u.wakePointWriter.Send()
		}
	}
	if err == nil {
		return u.deletionMarkerErr
	}
	return err
}

// refreshInventoryIfNeeded refreshes a stale inventory if an upload or retention needs it. It gives the backlog's end.
func (u *uploader) refreshInventoryIfNeeded(ctx context.Context) (backlog int64, err error) {
	var busy, fresh, wanted bool
	every := time.Duration(masterCheckIntervals)
	backlog = u.lastReadable
	err = u.withInventory(func(k *bucketInventory, l archive.Log) {
		u.lastReadable, wanted, u.removalTargetOffset = l.Readable, u.removalTargetOffset > 0, 0
		u.progress.addSample(l.Readable)
		u.progress.measure(k, l)
		busy, fresh = len(k.Uploads(l, nowMillis())) > 0, k.isFresh()
		if u.failures[taskOtherMaster].err != nil { // The status must soon show that the other master is gone.
			busy, every = true, 1
		}
		wanted = wanted || u.progress.restorePointPending || k.listedAt.IsZero()
	})
	intervals := time.Since(u.epochsCheckedAt) / u.opts.UploadInterval
	if err == nil && (fresh && busy && intervals >= every || !busy && intervals >= idleMasterCheckIntervals) {
		var intact bool
		intact, err = u.relistEpochObjects(ctx)
		fresh, wanted = fresh && intact, wanted || !intact
	}
	if err == nil && (u.deletionMarkerErr != nil || !fresh && (busy || wanted)) {
		var damaged error
		if damaged, err = u.refreshInventory(ctx); err == nil {
			u.epochsCheckedAt, u.deletionMarkerErr = time.Now(), damaged
			u.wakePointWriter.Send()
		}
	}
	if err == nil {
		err = u.withInventory(u.updateProgress)
		u.checkForOtherMaster()
	}
	return backlog, err
}

// relistEpochObjects learns of other masters. It reports false if the bucket has lost what the node knows it to have.
func (u *uploader) relistEpochObjects(ctx context.Context) (intact bool, err error) {
	epochs, err := u.listObjects(ctx, archive.KindEpoch)
	if err != nil {
		return false, err
	}
	u.epochsCheckedAt = time.Now()
	intact = slices.ContainsFunc(epochs, func(n archive.Name) bool { return n.Epoch == u.epoch })
	return intact, u.withInventory(func(k *bucketInventory, _ archive.Log) {
		k.Names = append(slices.DeleteFunc(k.Names, func(n archive.Name) bool { return n.Kind == archive.KindEpoch }),
			epochs...)
		if !intact {
			k.listedAt = time.Time{}
		}
	})
}

func (u *uploader) upload(ctx context.Context, n archive.Name, backlog int64) error {
	switch n.Kind {
	case archive.KindEpoch:
		return u.uploadEpoch(ctx, n)
	case archive.KindGap:
		return u.salvageOrUploadGap(ctx, n)
	default:
		return u.uploadTail(ctx, n, backlog)
	}
}

func (u *uploader) uploadEpoch(ctx context.Context, n archive.Name) error {
	var history epochs.History
	var emptied, ahead bool
	seen := n
	if err := u.withInventory(func(k *bucketInventory, l archive.Log) {
		if k.archiveCreatedAt() == 0 && u.hasUploaded { // The bucket has lost objects that were counted.
			u.size = archiveSize{uploadsCountedSince: n.Time}
		}
		emptied = k.archiveCreatedAt() == 0 && k.Had.To > 0
		seen.Time, ahead = k.SeenAhead(n.Epoch, n.Time)
		history, n.Time = l.History, k.Beginning(n.Epoch, u.startedAt.UnixMilli(), n.Time)
	}); err != nil {
		return err
	}
	// A damaged list of parents must not stop the archive. The parentPinner reports it.
	if err := u.uploadParentList(ctx); err != nil && !errors.Is(err, parents.ErrDamaged) {
		return err
	}
	if ahead { // The copy goes first, because an epoch that has an object is not announced again.
		if err := u.uploadObject(ctx, seen, object.EncodeHistory(history)); err != nil {
			return err
		}
	}
	if err := u.uploadObject(ctx, n, object.EncodeHistory(history)); err != nil {
		return err
	}
	u.opts.OnArchiveFound()
	if emptied {
		u.opts.ArchivedRange.Recheck()
	}
	u.checkForOtherMaster()
	return nil
}

// salvageOrUploadGap gives a gap the time at which the archive began if the files were gone before that, and else a
// later one. So each later master can tell a loss from the archive's start.
func (u *uploader) salvageOrUploadGap(ctx context.Context, n archive.Name) error {
	var start, early bool
	var log archive.Log
	err := u.withInventory(func(k *bucketInventory, l archive.Log) {
		log = l
		// Until earlier epochs are readable, their restore points are ignored, and expired segments look like a gap.
		early = l.Readable < l.History.Last().Start
		untouched := u.initialFirstOffset.Load()
		if untouched < 0 {
			untouched = l.First
		}
		start = n.From < untouched && (n.To <= k.Had.From || !k.hasSegmentsOrPoints())
		if n.Time = max(n.Time, k.archiveCreatedAt()+1); start {
			n.To, n.Time = min(n.To, untouched), k.archiveCreatedAt()
		}
	})
	if err != nil || early {
		return errLogChanged
	}
	if n.To, err = u.buildSegmentFromTails(ctx, n, log); err != nil || n.To == n.From {
		return err
	}
	if err = u.uploadObject(ctx, n, nil); err == nil && !start {
		u.opts.Log.ErrorContext(ctx, "the archive has a gap: a part of the log was removed before it was archived",
			"from", n.From, "to", n.To, "remedy", "restore only to times before or after the gap; give the disk "+
				"room for the time that the archive may be unavailable")
	}
	return err
}

// uploadTail writes the first bytes of a tail's range, up to the end of a record.
func (u *uploader) uploadTail(ctx context.Context, n archive.Name, backlog int64) error {
	log := &logReader{session: u.session, ctx: ctx, offset: n.From, pacedBelow: backlog}
	var data []byte
	for complete, all := 0, int(n.To-n.From); ; {
		had := len(data)
		data = u.buffers.Window(had, min(had+tailSize, all))
		if _, err := io.ReadFull(log, data[had:]); err != nil {
			return err
		}
		if complete = len(data); complete < all {
			complete = object.Complete(data, n.From)
		}
		if complete > 0 {
			n.To = n.From + int64(complete)
			if err := log.Mend(object.Stretch{From: n.From, Data: data[:complete]}); err != nil {
				return err
			}
			n, size, err := u.archive.WriteWith(ctx, n, data[:complete], &u.buffers.Buffers)
			if err != nil {
				return err
			}
			return u.recordUpload(uploadedObject{name: n}, size)
		}
	}
}

// segmentWriter is the task that writes segments.
type segmentWriter struct {
	*session
	failedSegment archive.Name // the last segment, if its upload has failed
	stopping      bool         // the node stops, and has no time to ask for the topics
	buffers       buffers
	repairs       repairState
}

func (p *segmentWriter) step(ctx context.Context) error {
	p.buffers.releaseIfOld()
	p.repairArchive(ctx)
	due, err := p.dueUploads()
	if err != nil || len(due) == 0 || due[len(due)-1].Kind != archive.KindIndex {
		return err
	}
	n := due[len(due)-1]
	// A retry under the same name makes the same packs, so it leaves no orphans.
	if f := p.failedSegment; f.Epoch == n.Epoch && f.From == n.From && f.To <= n.To {
		n = f
	}
	p.failedSegment = n
	log := &logReader{session: p.session, ctx: ctx, offset: n.From, pacedBelow: math.MaxInt64}
	topics := p.retentions.Load()
	if !p.stopping {
		topics, _ = p.bestEffortRetentions(ctx, retentionsWait)
	}
	segment, err := p.archive.WriteSegment(ctx, n, log, topics.ofTopic, &p.buffers.Buffers)
	if err != nil {
		return err
	}
	p.failedSegment = archive.Name{}
	err = p.recordUpload(uploadedObject{segment.Index, segment.Packs}, segment.Size)
	for _, task := range []syncx.Wakeup{p.wakeSegmentWriter, p.wakeUpload, p.wakePointWriter} {
		task.Send()
	}
	return err
}

// logReader reads the session's log within one file. Below pacedBelow, it keeps to the rate of a backlog.
type logReader struct {
	*session
	ctx                context.Context //nolint:containedctx // io.Reader has no place for it
	offset, pacedBelow int64
}

func (r *logReader) Read(b []byte) (int, error) {
	b = b[:min(len(b), readSize)]
	if r.offset < r.pacedBelow {
		pause := r.pacer.reserve(min(int64(len(b)), r.pacedBelow-r.offset), r.opts.Node.State().CommitLog.Readable)
		if pause > 0 && !backoff.Sleep(r.ctx, pause) {
			return 0, r.ctx.Err()
		}
	}
	err := r.opts.Node.ReadAt(r.ctx, b, r.offset)
	switch {
	case r.writtenMark.Err() != nil, err != nil && r.offset < r.opts.Node.State().CommitLog.First:
		return 0, errLogChanged
	case err != nil:
		return 0, errUnreadable.With("offset", r.offset).Wrap(err)
	}
	r.offset += int64(len(b))
	return len(b), nil
}

// backlogPacer slows reads down. Each new byte of the log allows one more, so a backlog shrinks at any rate of sends.
type backlogPacer struct {
	mu                     sync.Mutex
	rate, readable, credit int64
	nextReadAt             time.Time
}

// reserve returns how long to wait before n bytes are read.
func (p *backlogPacer) reserve(n, readable int64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.credit, p.readable = min(p.credit+max(readable-p.readable, 0), maxCredit), max(readable, p.readable)
	paid := min(n, p.credit)
	p.credit -= paid
	if p.rate == 0 || paid == n {
		return 0
	}
	pause := max(time.Until(p.nextReadAt), 0)
	p.nextReadAt = time.Now().Add(pause + time.Duration(n-paid)*time.Second/time.Duration(p.rate))
	return pause
}
