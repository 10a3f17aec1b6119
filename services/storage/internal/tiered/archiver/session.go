package archiver

import (
	"context"
	"errors"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
	"github.com/tandemlog/tandem/services/internal/process/syncx"
)

// longestRetry is the longest pause after a failed request.
const longestRetry = 30 * time.Second

// errLogChanged is no failure: the log or the role has changed under a step, and the next one decides anew.
var errLogChanged = errors.New("the log has changed")

// session is the work of a node with one log and one role.
type session struct {
	*Archiver
	archive     *remote.Archive
	logID       uint64
	firstEpoch  epochs.Key
	epoch       epochs.Key // zero unless the node is the master
	writtenMark *watermark.Mark
	startedAt   time.Time

	wakeUpload, wakeSegmentWriter, wakePointWriter syncx.Wakeup
	pacer                                          backlogPacer
	retainedRanges                                 retainedRanges // only expiry uses them
	expiryRecord                                   expiryRecord   // only expiry uses it
	pointRetentions                                restorePointRetentions
	lockedObjectSeenAt                             time.Time // when expiry has last met a locked object

	mu                  sync.Mutex // guards the following, and is never held during a request
	inventory           bucketInventory
	removalTargetOffset int64 // retention waits for the archive up to this offset; 0: it does not
	highestReadable     int64
	statusData

	publishedStatus atomic.Pointer[statusData] // a copy for the status, as mu can be held for seconds
}

// statusData is the part of a session that the status shows.
type statusData struct {
	progress uploadProgress
	size     archiveSize
	failures [tasks]failure
	warnings [warningKinds]failure
}

func (s *session) publishAndUnlock() {
	s.publishedStatus.Store(new(s.statusData))
	s.mu.Unlock()
}

func newSession(a *Archiver, objects *remote.Archive, st NodeState) *session {
	s := &session{
		Archiver: a, archive: objects, logID: st.CommitLog.History[0].ID, writtenMark: st.WrittenMark,
		startedAt: time.Now(), firstEpoch: st.CommitLog.History[0].Key(),
		wakeUpload: syncx.NewWakeup(), wakeSegmentWriter: syncx.NewWakeup(), wakePointWriter: syncx.NewWakeup(),
		pacer:           backlogPacer{rate: a.opts.BacklogBytesPerSecond, readable: st.CommitLog.Readable},
		pointRetentions: restorePointRetentions{lock: syncx.NewLock(), newestPointTimes: map[topicRetention]int64{}},
	}
	s.size.uploadsCountedSince = s.startedAt.UnixMilli()
	s.publishedStatus.Store(&statusData{})
	if st.Writable {
		s.epoch = st.CommitLog.History.Last().Key()
	}
	return s
}

func (s *session) isMaster() bool { return s.epoch != epochs.Key{} }

// matchesNodeState reports whether a state belongs to the session. A master that refuses sends for a while keeps it.
func (s *session) matchesNodeState(st NodeState) bool {
	h := st.CommitLog.History
	if s.isMaster() {
		return st.IsMaster && h.Last().Key() == s.epoch && s.writtenMark.Err() == nil
	}
	return !st.Writable && len(h) > 0 && h[0].ID == s.logID
}

func (s *session) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	start := func(t taskKind, wake syncx.Wakeup, step func(context.Context) error) {
		retry := backoff.Backoff{Min: min(s.opts.UploadInterval, time.Second), Max: longestRetry}
		running.Go(func() { s.runTask(ctx, t, s.opts.UploadInterval, retry, wake, step) })
	}
	if s.isMaster() {
		start(taskUpload, s.wakeUpload, (&uploader{session: s, lastReadable: s.pacer.readable}).step)
		start(taskPack, s.wakeSegmentWriter, (&segmentWriter{session: s}).step)
		start(taskPoint, s.wakePointWriter, (&restorePointWriter{session: s}).step)
		start(taskSize, nil, s.measureSize)
		start(taskEpoch, nil, (&coldEpochObjectCopier{session: s, readAt: time.Now()}).step)
		running.Go(func() { s.watchDivergentMasters(ctx) })
		running.Go(func() {
			retry := backoff.Backoff{Min: s.opts.toRealTime(time.Minute), Max: s.opts.toRealTime(time.Hour)}
			if backoff.Sleep(ctx, s.opts.toRealTime(firstExpiry)) {
				s.runTask(ctx, taskExpire, s.opts.toRealTime(expireEvery), retry, nil, s.expire)
			}
		})
	} else {
		pause := backoff.Backoff{Min: s.opts.UploadInterval, Max: time.Hour}
		start(taskUpload, nil, (&slaveBucketPoller{session: s, pause: pause}).step)
	}
	running.Go(func() { s.runRetentionRefresh(ctx) })
	if s.opts.ParentFinder != nil {
		retry := backoff.Backoff{Min: s.opts.UploadInterval, Max: 10 * time.Minute}
		running.Go(func() { s.runTask(ctx, taskParents, pinEvery, retry, nil, (&parentPinner{session: s}).step) })
	}
	for backoff.Sleep(ctx, s.opts.UploadInterval/roleChecksPerInterval) {
		if !s.matchesNodeState(s.opts.Node.State()) {
			return
		}
	}
}

// uploadLogEnd takes the steps that bring the log's end into the archive. No task runs beside it.
func (s *session) uploadLogEnd(ctx context.Context) error {
	if failed := s.failures[taskUpload].err; failed != nil {
		return failed
	}
	u, p := &uploader{session: s, epochsCheckedAt: time.Now()}, &segmentWriter{session: s, stopping: true}
	for ctx.Err() == nil {
		if err := u.step(ctx); err != nil || s.progress.archivedUpTo >= u.lastReadable {
			return err
		}
		if err := p.step(ctx); err != nil { // Bytes that are due for a segment are not uploaded as a tail.
			return err
		}
	}
	return ctx.Err()
}

// runTask takes the steps of a task until ctx ends, and reports how they go.
func (s *session) runTask(
	ctx context.Context, t taskKind, every time.Duration, retry backoff.Backoff, wake syncx.Wakeup,
	step func(context.Context) error,
) {
	for ctx.Err() == nil {
		next := time.After(every)
		switch err := step(ctx); {
		case ctx.Err() != nil:
		case err == nil:
			s.recordTaskResult(t, nil)
			retry.Reset()
			select {
			case <-next:
			case <-wake:
			case <-ctx.Done():
			}
		case errors.Is(err, errLogChanged):
			retry.Wait(ctx)
		default:
			s.recordTaskResult(t, err)
			retry.Wait(ctx)
		}
	}
}

// withInventory calls f under the lock with the inventory and the log. The log is read under the lock too, because an
// older Readable would not reach the newest restore point, which would then be ignored.
func (s *session) withInventory(f func(k *bucketInventory, l archive.Log)) error {
	s.mu.Lock()
	defer s.publishAndUnlock()
	st := s.opts.Node.State()
	if !s.matchesNodeState(st) {
		return errLogChanged
	}
	if s.isMaster() { // A rebuild of the queues must not lower Readable either.
		s.highestReadable = max(s.highestReadable, st.CommitLog.Readable)
		st.CommitLog.Readable = s.highestReadable
	}
	st.CommitLog.History = withEmptyEpochs(st.CommitLog.History, s.inventory.archivedEpochs)
	if s.opts.ArchivedRange != nil {
		s.inventory.Had = s.opts.ArchivedRange.Archived()
	}
	f(&s.inventory, st.CommitLog)
	return nil
}

// dueUploads returns the objects that must be uploaded now. There are none without a fresh listing.
func (s *session) dueUploads() (due []archive.Name, err error) {
	err = s.withInventory(func(k *bucketInventory, l archive.Log) {
		if k.isFresh() {
			due = k.Uploads(l, nowMillis())
		}
	})
	return due, err
}

// uploadObject uploads an object, and adds it to the inventory.
func (s *session) uploadObject(ctx context.Context, n archive.Name, body []byte) error {
	n, size, err := s.archive.Write(ctx, n, body)
	if err != nil {
		return err
	}
	return s.recordUpload(uploadedObject{name: n}, size)
}

func (s *session) recordUpload(c uploadedObject, size int64) error {
	return s.withInventory(func(k *bucketInventory, l archive.Log) {
		k.add(c)
		s.size.bytes += size
		s.updateProgress(k, l)
	})
}

func (s *session) removableUpTo(first, due int64) int64 {
	_ = s.withInventory(func(k *bucketInventory, l archive.Log) { // An ended session lets no file be removed.
		if k.isFresh() && k.MayRemove(l, first+l.FileSize) {
			files := sort.Search(int((due-first)/l.FileSize), func(i int) bool {
				return !k.MayRemove(l, first+int64(i+1)*l.FileSize)
			})
			first += int64(files) * l.FileSize
		}
		if first < due {
			s.removalTargetOffset = due
		}
	})
	return first
}

// slaveBucketPoller is the task of a node that is not the master.
type slaveBucketPoller struct {
	*session
	lastRemovalTarget int64 // what retention wanted at the last listing
	pause             backoff.Backoff
	notBefore         time.Time
}

// step lists the bucket until the archive is found, and while retention waits. The pauses grow unless more files become
// due, so an idle group gets quiet even if its master does not archive.
func (f *slaveBucketPoller) step(ctx context.Context) error {
	f.mu.Lock()
	wanted := f.removalTargetOffset
	found := slices.ContainsFunc(f.inventory.Names, func(n archive.Name) bool { return n.Kind == archive.KindEpoch })
	failed := f.failures[taskUpload].err != nil
	f.removalTargetOffset = 0
	f.publishAndUnlock()
	if wanted > f.lastRemovalTarget {
		f.lastRemovalTarget = wanted
		f.pause.Reset()
	} else if !failed && (found && wanted == 0 || time.Now().Before(f.notBefore)) {
		return nil
	}
	f.notBefore = time.Now().Add(f.pause.Next())
	damagedMarker, err := f.refreshInventory(ctx)
	return errors.Join(err, damagedMarker)
}
