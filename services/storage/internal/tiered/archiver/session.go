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

// errChanged is no failure: the log or the role has changed under a step, and the next one decides anew.
var errChanged = errors.New("the log has changed")

// session is the work of a node with one log and one role.
type session struct {
	*Archiver
	objects *remote.Archive
	logID   uint64
	first   epochs.Key
	epoch   epochs.Key // zero unless the node is the master
	written *watermark.Mark
	began   time.Time

	wakeUpload, wakePack, wakePoint syncx.Wakeup
	pacer                           pacer
	rests                           rests        // only expiry uses them
	expired                         expiryRecord // likewise
	window                          windowTables
	lastLocked                      time.Time // when expiry has last met a locked object

	mu       sync.Mutex // guards the following, and is never held during a request
	known    knowledge
	wanted   int64 // retention waits for the archive up to this offset; 0: it does not
	readable int64
	facts

	shown atomic.Pointer[facts] // a copy for the status, as a decision about a long log can hold mu for seconds
}

// facts are what a status is made of.
type facts struct {
	progress progress
	size     size
	failures [tasks]failure
	notes    [noteSources]failure
}

func (s *session) unlock() {
	s.shown.Store(new(s.facts))
	s.mu.Unlock()
}

func newSession(a *Archiver, objects *remote.Archive, st State) *session {
	s := &session{
		Archiver: a, objects: objects, logID: st.Log.History[0].ID, written: st.Written, began: time.Now(),
		first:      st.Log.History[0].Key(),
		wakeUpload: syncx.NewWakeup(), wakePack: syncx.NewWakeup(), wakePoint: syncx.NewWakeup(),
		pacer:  pacer{rate: a.o.BacklogRate, readable: st.Log.Readable},
		window: windowTables{lock: syncx.NewLock(), lastSeen: map[topicRetention]int64{}},
	}
	s.size.since = s.began.UnixMilli()
	s.shown.Store(&facts{})
	if st.Writable {
		s.epoch = st.Log.History.Last().Key()
	}
	return s
}

func (s *session) master() bool { return s.epoch != epochs.Key{} }

// lasts reports whether a state belongs to the session. A master that refuses sends for a while keeps its session.
func (s *session) lasts(st State) bool {
	h := st.Log.History
	if s.master() {
		return st.Master && h.Last().Key() == s.epoch && s.written.Err() == nil
	}
	return !st.Writable && len(h) > 0 && h[0].ID == s.logID
}

func (s *session) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	start := func(t task, wake syncx.Wakeup, step func(context.Context) error) {
		retry := backoff.Backoff{Min: min(s.o.Interval, time.Second), Max: longestRetry}
		running.Go(func() { s.repeat(ctx, t, s.o.Interval, retry, wake, step) })
	}
	if s.master() {
		start(taskUpload, s.wakeUpload, (&uploader{session: s, seen: s.pacer.readable}).step)
		start(taskPack, s.wakePack, (&packer{session: s}).step)
		start(taskPoint, s.wakePoint, (&pointer{session: s}).step)
		start(taskCount, nil, s.count)
		start(taskEpoch, nil, (&epochKeeper{session: s, read: time.Now()}).step)
		running.Go(func() { s.watchRivals(ctx) })
		running.Go(func() {
			retry := backoff.Backoff{Min: s.o.scaled(time.Minute), Max: s.o.scaled(time.Hour)}
			if backoff.Sleep(ctx, s.o.scaled(firstExpiry)) {
				s.repeat(ctx, taskExpire, s.o.scaled(expireEvery), retry, nil, s.expire)
			}
		})
	} else {
		pause := backoff.Backoff{Min: s.o.Interval, Max: time.Hour}
		start(taskUpload, nil, (&follower{session: s, pause: pause}).step)
	}
	running.Go(func() { s.followRetentions(ctx) })
	if s.o.Parents != nil {
		retry := backoff.Backoff{Min: s.o.Interval, Max: 10 * time.Minute}
		running.Go(func() { s.repeat(ctx, taskParents, pinEvery, retry, nil, (&pinner{session: s}).step) })
	}
	for backoff.Sleep(ctx, s.o.Interval/rolePolls) {
		if !s.lasts(s.o.Node.State()) {
			return
		}
	}
}

// finish takes the steps that bring the log's end into the archive. No task runs beside it.
func (s *session) finish(ctx context.Context) error {
	if failed := s.failures[taskUpload].err; failed != nil {
		return failed
	}
	u, p := &uploader{session: s, checked: time.Now()}, &packer{session: s, last: true}
	for ctx.Err() == nil {
		if err := u.step(ctx); err != nil || s.progress.complete >= u.seen {
			return err
		}
		if err := p.step(ctx); err != nil { // Bytes whose segment is due get no tail.
			return err
		}
	}
	return ctx.Err()
}

// repeat takes the steps of a task until ctx ends, and reports how they go.
func (s *session) repeat(
	ctx context.Context, t task, every time.Duration, retry backoff.Backoff, wake syncx.Wakeup,
	step func(context.Context) error,
) {
	for ctx.Err() == nil {
		next := time.After(every)
		switch err := step(ctx); {
		case ctx.Err() != nil:
		case err == nil:
			s.report(t, nil)
			retry.Reset()
			select {
			case <-next:
			case <-wake:
			case <-ctx.Done():
			}
		case errors.Is(err, errChanged):
			retry.Wait(ctx)
		default:
			s.report(t, err)
			retry.Wait(ctx)
		}
	}
}

// look calls f under the lock with what is known of the archive, and with the log. The log is read under the lock too:
// an older Readable would not reach the newest point, and the floor would be lost.
func (s *session) look(f func(k *knowledge, l archive.Log)) error {
	s.mu.Lock()
	defer s.unlock()
	st := s.o.Node.State()
	if !s.lasts(st) {
		return errChanged
	}
	if s.master() { // Queues that are built again must not lower it either.
		s.readable = max(s.readable, st.Log.Readable)
		st.Log.Readable = s.readable
	}
	st.Log.History = withEmptyEpochs(st.Log.History, s.known.announced)
	if s.o.Past != nil {
		s.known.Had = s.o.Past.Archived()
	}
	f(&s.known, st.Log)
	return nil
}

// uploads returns the names that are due. There are none without a fresh listing.
func (s *session) uploads() (due []archive.Name, err error) {
	err = s.look(func(k *knowledge, l archive.Log) {
		if k.fresh() {
			due = k.Uploads(l, now())
		}
	})
	return due, err
}

// write stores an object, and adds it to what is known.
func (s *session) write(ctx context.Context, n archive.Name, body []byte) error {
	n, size, err := s.objects.Write(ctx, n, body)
	if err != nil {
		return err
	}
	return s.confirmed(confirmation{name: n}, size)
}

func (s *session) confirmed(c confirmation, size int64) error {
	return s.look(func(k *knowledge, l archive.Log) {
		k.add(c)
		s.size.bytes += size
		s.measure(k, l)
	})
}

func (s *session) archived(first, due int64) int64 {
	_ = s.look(func(k *knowledge, l archive.Log) { // A session that has ended permits nothing.
		if k.fresh() && k.MayRemove(l, first+l.FileSize) {
			files := sort.Search(int((due-first)/l.FileSize), func(i int) bool {
				return !k.MayRemove(l, first+int64(i+1)*l.FileSize)
			})
			first += int64(files) * l.FileSize
		}
		if first < due {
			s.wanted = due
		}
	})
	return first
}

// follower is the task of a node that is not the master.
type follower struct {
	*session
	asked     int64 // what retention wanted at the last listing
	pause     backoff.Backoff
	notBefore time.Time
}

// step lists until the archive is found, and while retention waits. The pauses grow unless more files become due, so
// an idle group gets quiet even if its master does not archive.
func (f *follower) step(ctx context.Context) error {
	f.mu.Lock()
	wanted := f.wanted
	found := slices.ContainsFunc(f.known.Names, func(n archive.Name) bool { return n.Kind == archive.KindEpoch })
	failed := f.failures[taskUpload].err != nil
	f.wanted = 0
	f.unlock()
	if wanted > f.asked {
		f.asked = wanted
		f.pause.Reset()
	} else if !failed && (found && wanted == 0 || time.Now().Before(f.notBefore)) {
		return nil
	}
	f.notBefore = time.Now().Add(f.pause.Next())
	damagedMark, err := f.list(ctx)
	return errors.Join(err, damagedMark)
}
