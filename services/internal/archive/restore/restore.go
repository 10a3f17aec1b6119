package restore

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/newfolder"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// readers is how many parts or tails are in memory at a time.
const readers = 3

// Options describe a restore.
type Options struct {
	Source
	// Time is the moment to restore. The zero value is the end of the archive.
	Time time.Time
	// Folder, on FS, is missing or empty, or has an interrupted restore.
	FS     vfs.FS
	Folder string
	// SkipOlder gives up the messages that had left the nodes' disks, so the folder needs no archive.
	SkipOlder bool
	// Progress, unless it is nil, gets the offset that is reached, and the range that is expected.
	Progress func(at int64, of archive.Range)
}

// Result is what a restored folder has.
type Result struct {
	Identity
	// Time is the time of its last message, or of its tables if that is later.
	Time time.Time `json:"time"`
	// TablesTime is the time of its topics, groups, consumer offsets and accounts.
	TablesTime time.Time `json:"tablesTime"`
	// The log is the bytes from First up to End. An interrupted restore had left Resumed of them.
	First    int64 `json:"first"`
	End      int64 `json:"end"`
	Resumed  int64 `json:"resumed"`
	Accounts bool  `json:"accounts"`
	// NewTopics have messages in the log, and were created after TablesTime, so the tables lack them.
	NewTopics []string `json:"newTopics,omitempty"`
	// NeedsArchive says that only the archive has the older messages, so a node does not start without archive.url.
	NeedsArchive bool `json:"needsArchive"`
	// Damaged counts the damaged ranges of the log that [Source.AllowDamage] has let pass.
	Damaged int `json:"damaged,omitempty"`
	// LaterEpochs end the histories that have gone on from [Source.Epoch]. The folder lacks their messages.
	LaterEpochs []string `json:"laterEpochs,omitempty"`
}

// run is a restore.
type run struct {
	Options
	log     remote.Log
	archive *remote.Archive
	listing remote.Listing
	history epochs.History
	time    int64
	// bad has the objects that could not be read, and cause is the error of the last one.
	bad   map[archive.Name]error
	cause error
	// newest is the highest store time that was seen after the point's end, and written has the topics there.
	newest  int64
	written map[string]bool
	// damaged has the first offsets of the damaged ranges that were copied.
	damaged map[int64]bool
}

// Run restores a folder. If an earlier time can be restored in place of one that fails, the error names it as
// "last_good_time". A time that the archive does not reach leaves the folder as it was.
func Run(ctx context.Context, o Options) (Result, error) {
	if err := checkFolder(o.FS, o.Folder); err != nil {
		return Result{}, err
	}
	logs, err := o.logs(ctx)
	if err != nil {
		return Result{}, err
	} else if len(logs) > 1 {
		return Result{}, ErrSeveralLogs.With("logs", logs)
	}
	r := &run{Options: o, log: logs[0], archive: o.open(logs[0]), time: archive.End, bad: map[archive.Name]error{}}
	r.written, r.damaged = map[string]bool{}, map[int64]bool{}
	if !o.Time.IsZero() {
		r.time = o.Time.UnixMilli()
	}
	if r.listing, err = r.archive.ForRestore(ctx, o.Epoch, r.firstNeeded); err != nil {
		return Result{}, err
	}
	r.bypassColdEpoch()
	if r.history, err = historyOf(r.listing, o.Epoch); err != nil {
		return Result{}, err
	}
	var later []string
	if o.Epoch == 0 {
		err = checkNotAbandoned(r.listing, r.history, r.time)
	} else if r.time == archive.End {
		later, err = continuations(ctx, r.archive, r.listing, r.history.Last().Key())
	}
	if err != nil {
		return Result{}, err
	}
	result, err := r.restore(ctx, identityOf(logs[0], r.history.Last().ID))
	if err != nil {
		return Result{}, r.explain(ctx, err)
	}
	result.LaterEpochs = later
	return result, nil
}

// firstNeeded returns the first offset of the point that the restore will choose.
func (r *run) firstNeeded(c archive.Contents) int64 {
	h, err := c.History(r.Epoch)
	if err != nil { // Run reports why, unless it can do without the epoch's object.
		return oldestFirst(c)
	}
	if r.Epoch == 0 && c.SpansGenerations() { // The last writes of the other site may lie before that offset.
		return oldestFirst(c)
	}
	for _, p := range c.Points(h) {
		if p.Time <= r.time {
			return p.From
		}
	}
	return archive.End
}

func (r *run) restore(ctx context.Context, id Identity) (_ Result, err error) {
	plan, err := r.listing.Restore(r.history, r.time)
	if err != nil {
		return Result{}, err
	}
	point, err := r.archive.ReadPoint(ctx, plan.Point)
	var files map[string][]byte
	if err == nil {
		files, err = filesOf(plan.Point, point, id.Broker)
	}
	if err != nil {
		r.bad[plan.Point] = err
		return Result{}, err
	}
	if log, err := strconv.ParseUint(id.Log, 16, 64); err == nil && epochs.IDHasSharedRoutesTag(log) {
		files[epochs.SharedRoutesFile] = nil
	}
	older, err := r.parentsOf(ctx, plan.Point)
	if err != nil {
		return Result{}, err
	}
	files[newfolder.ConsumersFile] = newfolder.Consumers{
		Time: cmp.Or(point.Notes.OffsetsTime, plan.Point.Time), Progress: point.Tables[object.ProgressTable],
	}.Encode()
	if plan.Short != nil { // Only the records after the point show whether the archive reaches the time.
		if err := r.copyLog(ctx, &trial{plan.Point.To}); err != nil {
			return Result{}, err
		}
	}
	f, err := openFolder(r.FS, r.Folder, id, plan.Point.Range, point.FileSize)
	if err != nil {
		return Result{}, err
	}
	defer func() { err = errors.Join(err, f.close()) }()
	resumed := f.End - f.First
	if err := r.copyLog(ctx, f); err != nil {
		return Result{}, errors.Join(err, f.save())
	}
	return Result{
		Identity: id, Time: timeOf(max(r.newest, plan.Point.Time)), TablesTime: timeOf(plan.Point.Time),
		First: f.First, End: f.End, Resumed: resumed, Accounts: len(point.Accounts) > 0,
		NewTopics: r.newTopics(point), NeedsArchive: len(older) > 0, Damaged: len(r.damaged),
	}, f.finish(files, point.Starts, older)
}

// newTopics returns the topics of applications that have messages after a point, and are not in its table. Their
// settings cannot be guessed: a wrong type or number of queues would break the order of their messages.
func (r *run) newTopics(p object.Point) []string {
	known, _ := object.ParseTopics(p.Tables[object.TopicsTable]) // A node reports a table that it cannot read.
	if len(known) == 0 {                                         // The storage ran without config sync.
		return nil
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(r.written)), func(topic string) bool {
		_, has := known[topic]
		return has || rocketmq.IsInternalTopic(topic) || strings.HasPrefix(topic, rocketmq.RetryPrefix)
	})
}

// chunk is checked bytes of the log, or why an object does not give them.
type chunk struct {
	object archive.Name
	from   int64
	data   []byte
	damage []archive.Range // the records that are sound in no object
	err    error
}

// target takes the bytes of the log from its end on.
type target interface {
	end() int64
	append(data []byte) error
}

// trial is a target that keeps nothing.
type trial struct{ at int64 }

func (t *trial) end() int64 { return t.at }

func (t *trial) append(data []byte) error {
	t.at += int64(len(data))
	return nil
}

// copyLog appends the bytes that a target lacks. In place of a lost object it takes others that have the same bytes.
func (r *run) copyLog(ctx context.Context, f target) error {
	for {
		plan, err := r.listing.Restore(r.history, r.time)
		if err != nil {
			return err
		}
		if err = r.copyPlan(ctx, plan, f); !lost(err) {
			return err
		}
		r.cause = err
	}
}

// copyPlan distrusts an object that it finds lost.
func (r *run) copyPlan(ctx context.Context, plan archive.Plan, f target) error {
	expected := plan.Point.Range
	if r.time == archive.End && len(plan.Pieces) > 0 {
		expected.To = plan.Pieces[len(plan.Pieces)-1].To
	}
	ctx, cancel := context.WithCancel(ctx)
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	chunks, from := make(chan chan chunk, readers-1), f.end()
	copies := archive.CoverOf(r.history, r.listing.Names, archive.KindIndex, archive.KindTail)
	all.Go(func() {
		defer close(chunks)
		r.fetch(ctx, plan.Pieces, from, func(read func() chunk) {
			done := make(chan chunk, 1)
			select {
			case chunks <- done:
				all.Go(func() { done <- r.mend(ctx, read(), copies) })
			case <-ctx.Done():
			}
		})
	})
	r.report(f, expected)
	for done := range chunks {
		c := <-done
		if lost(c.err) {
			r.bad[c.object] = c.err
			distrust(&r.listing.Contents, c.object)
		}
		if err := cmp.Or(ctx.Err(), c.err); err != nil { // After a cancellation, a chunk may have been left out.
			return err
		}
		n := r.before(plan, c)
		if err := r.admitDamage(c.damage, c.from+int64(n)); err != nil {
			return err
		}
		if err := f.append(c.data[:n]); err != nil || n < len(c.data) {
			return err
		}
		r.report(f, expected)
	}
	return cmp.Or(ctx.Err(), plan.Short)
}

func (r *run) report(f target, of archive.Range) {
	if _, isTrial := f.(*trial); r.Progress != nil && !isTrial {
		r.Progress(f.end(), archive.Range{From: of.From, To: max(of.To, f.end())})
	}
}

// fetch calls start with a function for each chunk of the pieces from an offset on.
func (r *run) fetch(ctx context.Context, pieces []archive.Piece, from int64, start func(func() chunk)) {
	for _, p := range pieces {
		// read has the object's bytes of a range, of which the piece may need only some.
		add := func(has archive.Range, read func() ([]byte, error)) {
			if first, end := max(has.From, p.From, from), min(has.To, p.To); first < end && ctx.Err() == nil {
				start(func() chunk {
					data, err := read()
					if err == nil {
						data = data[first-has.From : end-has.From]
					}
					return chunk{object: p.Object, from: first, data: data, err: err}
				})
			}
		}
		if p.To <= from || ctx.Err() != nil {
			continue
		}
		if p.Object.Kind == archive.KindTail {
			add(p.Object.Range, func() ([]byte, error) { return r.archive.Read(ctx, p.Object) })
			continue
		}
		index, err := r.archive.ReadIndex(ctx, p.Object)
		if err != nil {
			add(p.Object.Range, func() ([]byte, error) { return nil, err })
			return
		}
		for _, part := range index {
			add(part.Range, func() ([]byte, error) { return r.archive.ReadPart(ctx, part) })
		}
	}
}

// before returns how many bytes of a chunk lie before the record that ends the restore.
func (r *run) before(plan archive.Plan, c chunk) int {
	var v record.View
	for at := max(plan.Point.To-c.from, 0); at < int64(len(c.data)); {
		size, sound := object.Next(c.data[at:], c.from+at, &v)
		if sound && plan.EndsBefore(c.from+at, v.StoreTimestamp) {
			return int(at)
		} else if sound {
			r.newest = max(r.newest, v.StoreTimestamp)
			if !r.written[string(v.Topic)] { // Only a new key is allocated.
				r.written[string(v.Topic)] = true
			}
		}
		at += int64(max(size, 1)) // A damaged length is passed, and the search for the next record begins.
	}
	return len(c.data)
}

// explain adds to the failure of a restore which object is at fault, and which time can be restored instead.
func (r *run) explain(ctx context.Context, err error) error {
	if errors.Is(err, archive.ErrNoPoint) {
		points := r.listing.Points(r.history)
		if len(points) == 0 {
			return errNoPointYet
		}
		oldest := slices.MinFunc(points, func(a, b archive.Name) int { return cmp.Compare(a.Time, b.Time) })
		return archive.ErrNoPoint.With("time", timeText(r.time)).With("oldest_time", timeText(oldest.Time))
	}
	missing := errors.Is(err, archive.ErrMissing)
	if !lost(err) && !missing && !errors.Is(err, archive.ErrGap) && !errors.Is(err, archive.ErrTooLate) {
		return err
	}
	if missing {
		err = cmp.Or(r.cause, damagedAt(r.listing, errdefs.As(err).Meta["offset"]), err)
	}
	e := *errdefs.As(err)
	e.Meta = maps.Clone(e.Meta)
	delete(e.Meta, lastGoodKey)
	// Earlier points need bytes that the restore has not listed.
	all, err := r.archive.ForRestore(ctx, r.history.Last().ID, oldestFirst)
	if err != nil {
		return errors.Join(&e, err)
	}
	for n := range r.bad {
		distrust(&all.Contents, n)
	}
	return withLastGood(&e, all.Contents, r.history, r.time, r.bad)
}

var errNoPointYet = archive.ErrNoPoint.WithMsg("the archive has no point of this history yet").
	WithRemedy("wait until the master has uploaded its log, or choose an earlier epoch")

// damagedAt returns the error of a damaged index that has an offset, or nil.
func damagedAt(l remote.Listing, offset string) error {
	at, _ := strconv.ParseInt(offset, 10, 64) // The rules have written it.
	for _, n := range l.Names {
		if err := l.Damaged[n]; err != nil && n.From <= at && at < n.To {
			return err
		}
	}
	return nil
}

func withLastGood(
	e *errdefs.Error, c archive.Contents, h epochs.History, at int64, bad map[archive.Name]error,
) *errdefs.Error {
	good, ok := lastGood(c, h, at, bad)
	switch {
	case errors.Is(e, archive.ErrTooLate):
		e = e.WithRemedy("leave out --time to restore all that the archive has")
	case errors.Is(e, archive.ErrGap), errors.Is(e, bucket.ErrCold):
	case ok:
		e = e.WithRemedy("put the original object back, or restore with --time %s", timeText(good))
	default:
		e = e.WithRemedy("put the original object back; no earlier time can be restored")
	}
	if ok {
		e = e.With(lastGoodKey, timeText(good))
	}
	return e
}
