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
	// checkEvery is after how many intervals a master that has something to write looks for another master.
	checkEvery = 12
	// idleCheckEvery is the same for an idle master, which would otherwise not notice that its bucket was emptied.
	idleCheckEvery = 120
	// maxCredit bounds the bytes that new messages save up for their packs.
	maxCredit = 256 << 20
	// buffersAge is the time after which a task lets go of its buffers, so that a quiet node does not hold them.
	buffersAge = time.Minute
)

// buffers is the memory that a task keeps from one step to the next.
type buffers struct {
	object.Buffers
	since time.Time
}

func (b *buffers) expire() {
	if time.Since(b.since) >= buffersAge {
		*b = buffers{since: time.Now()}
	}
}

// uploader is the task that lists, and writes the epoch, gaps and tails.
type uploader struct {
	*session
	seen        int64 // Readable at the last step; what the archive lacks below it is a backlog
	checked     time.Time
	hasWritten  bool
	damagedMark error
	buffers     buffers
	// unreadableTails are those that have failed to save their bytes from a gap.
	unreadableTails []archive.Name
}

// step writes until the archive has what is readable now, or the next bytes are left to their segment.
func (u *uploader) step(ctx context.Context) error {
	u.buffers.expire()
	backlog, err := u.prepare(ctx)
	for err == nil {
		var due []archive.Name
		if due, err = u.uploads(); err != nil || len(due) == 0 {
			break
		}
		if due[len(due)-1].Kind == archive.KindIndex {
			u.wakePack.Send()
		}
		n := due[0]
		if n.Kind == archive.KindIndex || n.Kind == archive.KindTail && n.From >= u.seen {
			break
		}
		if err = u.upload(ctx, n, backlog); err == nil && u.damagedMark == nil {
			u.hasWritten = true
			u.report(taskUpload, nil) // A backlog can make the step last for hours.
			u.wakePoint.Send()
		}
	}
	if err == nil {
		return u.damagedMark
	}
	return err
}

// prepare lists if there is something to decide and no fresh listing. It returns the offset at which the backlog ends.
func (u *uploader) prepare(ctx context.Context) (backlog int64, err error) {
	var busy, fresh, wanted bool
	every := time.Duration(checkEvery)
	backlog = u.seen
	err = u.look(func(k *knowledge, l archive.Log) {
		u.seen, wanted, u.wanted = l.Readable, u.wanted > 0, 0
		u.progress.sample(l.Readable)
		u.progress.measure(k, l)
		busy, fresh = len(k.Uploads(l, now())) > 0, k.fresh()
		if u.failures[taskLead].err != nil { // An operator who has dismissed the other master looks at the status next.
			busy, every = true, 1
		}
		wanted = wanted || u.progress.pointWaits || k.listed.IsZero()
	})
	intervals := time.Since(u.checked) / u.o.Interval
	if err == nil && (fresh && busy && intervals >= every || !busy && intervals >= idleCheckEvery) {
		var intact bool
		intact, err = u.checkEpochs(ctx)
		fresh, wanted = fresh && intact, wanted || !intact
	}
	if err == nil && (u.damagedMark != nil || !fresh && (busy || wanted)) {
		var damaged error
		if damaged, err = u.list(ctx); err == nil {
			u.checked, u.damagedMark = time.Now(), damaged
			u.wakePoint.Send()
		}
	}
	if err == nil {
		err = u.look(u.measure)
		u.checkLead()
	}
	return backlog, err
}

// checkEpochs learns of other masters. It reports false if the bucket has lost what the node knows it to have.
func (u *uploader) checkEpochs(ctx context.Context) (intact bool, err error) {
	epochs, err := u.names(ctx, archive.KindEpoch)
	if err != nil {
		return false, err
	}
	u.checked = time.Now()
	intact = slices.ContainsFunc(epochs, func(n archive.Name) bool { return n.Epoch == u.epoch })
	return intact, u.look(func(k *knowledge, _ archive.Log) {
		k.Names = append(slices.DeleteFunc(k.Names, func(n archive.Name) bool { return n.Kind == archive.KindEpoch }),
			epochs...)
		if !intact {
			k.listed = time.Time{}
		}
	})
}

func (u *uploader) upload(ctx context.Context, n archive.Name, backlog int64) error {
	switch n.Kind {
	case archive.KindEpoch:
		return u.announce(ctx, n)
	case archive.KindGap:
		return u.recordGap(ctx, n)
	default:
		return u.writeTail(ctx, n, backlog)
	}
}

func (u *uploader) announce(ctx context.Context, n archive.Name) error {
	var history epochs.History
	var emptied, ahead bool
	seen := n
	if err := u.look(func(k *knowledge, l archive.Log) {
		if k.began() == 0 && u.hasWritten { // The bucket has lost objects that were counted.
			u.size = size{since: n.Time}
		}
		emptied = k.began() == 0 && k.Had.To > 0
		seen.Time, ahead = k.SeenAhead(n.Epoch, n.Time)
		history, n.Time = l.History, k.Beginning(n.Epoch, u.began.UnixMilli(), n.Time)
	}); err != nil {
		return err
	}
	// A damaged list must not stop the archive. The task of the parents reports it.
	if err := u.publishParents(ctx); err != nil && !errors.Is(err, parents.ErrDamaged) {
		return err
	}
	if ahead { // The copy goes first, because an epoch that has an object is not announced again.
		if err := u.write(ctx, seen, object.EncodeHistory(history)); err != nil {
			return err
		}
	}
	if err := u.write(ctx, n, object.EncodeHistory(history)); err != nil {
		return err
	}
	u.o.Found()
	if emptied {
		u.o.Past.Doubt()
	}
	u.checkLead()
	return nil
}

// recordGap gives a gap the time at which the archive began if the files were gone before that, and else a later one.
// So each later master can tell a loss from the archive's start.
func (u *uploader) recordGap(ctx context.Context, n archive.Name) error {
	var start, early bool
	var log archive.Log
	err := u.look(func(k *knowledge, l archive.Log) {
		log = l
		// Until the earlier epochs are readable, their points give no floor, and expired segments would look like a gap.
		early = l.Readable < l.History.Last().Start
		untouched := u.untouched.Load()
		if untouched < 0 {
			untouched = l.First
		}
		start = n.From < untouched && (n.To <= k.Had.From || !k.hasMessages())
		if n.Time = max(n.Time, k.began()+1); start {
			n.To, n.Time = min(n.To, untouched), k.began()
		}
	})
	if err != nil || early {
		return errChanged
	}
	if n.To, err = u.salvage(ctx, n, log); err != nil || n.To == n.From {
		return err
	}
	if err = u.write(ctx, n, nil); err == nil && !start {
		u.o.Log.ErrorContext(ctx, "the archive has a gap: a part of the log was removed before it was archived",
			"from", n.From, "to", n.To, "remedy", "restore only to times before or after the gap; give the disk "+
				"room for the time that the archive may be unavailable")
	}
	return err
}

// writeTail writes the first bytes of a tail's range, up to the end of a record.
func (u *uploader) writeTail(ctx context.Context, n archive.Name, backlog int64) error {
	log := &reader{session: u.session, ctx: ctx, at: n.From, paced: backlog}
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
			n, size, err := u.objects.WriteWith(ctx, n, data[:complete], &u.buffers.Buffers)
			if err != nil {
				return err
			}
			return u.confirmed(confirmation{name: n}, size)
		}
	}
}

// packer is the task that writes segments.
type packer struct {
	*session
	failed  archive.Name // the last segment, unless it was written
	last    bool         // the node stops, and has no time to ask for the topics
	buffers buffers
	mending mending
}

func (p *packer) step(ctx context.Context) error {
	p.buffers.expire()
	p.mendArchive(ctx)
	due, err := p.uploads()
	if err != nil || len(due) == 0 || due[len(due)-1].Kind != archive.KindIndex {
		return err
	}
	n := due[len(due)-1]
	// The same name makes the same packs, so a repeat leaves none behind.
	if f := p.failed; f.Epoch == n.Epoch && f.From == n.From && f.To <= n.To {
		n = f
	}
	p.failed = n
	log := &reader{session: p.session, ctx: ctx, at: n.From, paced: math.MaxInt64}
	topics := p.retentions.Load()
	if !p.last {
		topics, _ = p.likelyRetentions(ctx, retentionsWait)
	}
	segment, err := p.objects.WriteSegment(ctx, n, log, topics.noted, &p.buffers.Buffers)
	if err != nil {
		return err
	}
	p.failed = archive.Name{}
	err = p.confirmed(confirmation{segment.Index, segment.Packs}, segment.Size)
	for _, task := range []syncx.Wakeup{p.wakePack, p.wakeUpload, p.wakePoint} {
		task.Send()
	}
	return err
}

// reader reads the session's log within one file. Below the offset paced, it keeps to the rate of a backlog.
type reader struct {
	*session
	ctx       context.Context //nolint:containedctx // io.Reader has no place for it
	at, paced int64
}

func (r *reader) Read(b []byte) (int, error) {
	b = b[:min(len(b), readSize)]
	if r.at < r.paced {
		pause := r.pacer.reserve(min(int64(len(b)), r.paced-r.at), r.o.Node.State().Log.Readable)
		if pause > 0 && !backoff.Sleep(r.ctx, pause) {
			return 0, r.ctx.Err()
		}
	}
	err := r.o.Node.ReadAt(r.ctx, b, r.at)
	switch {
	case r.written.Err() != nil, err != nil && r.at < r.o.Node.State().Log.First:
		return 0, errChanged
	case err != nil:
		return 0, errUnreadable.With("offset", r.at).Wrap(err)
	}
	r.at += int64(len(b))
	return len(b), nil
}

// pacer spreads reads over time. Each new byte of the log pays for one, so a backlog shrinks at any rate of sends.
type pacer struct {
	mu                     sync.Mutex
	rate, readable, credit int64
	free                   time.Time
}

// reserve returns how long to wait before n bytes are read.
func (p *pacer) reserve(n, readable int64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.credit, p.readable = min(p.credit+max(readable-p.readable, 0), maxCredit), max(readable, p.readable)
	paid := min(n, p.credit)
	p.credit -= paid
	if p.rate == 0 || paid == n {
		return 0
	}
	pause := max(time.Until(p.free), 0)
	p.free = time.Now().Add(pause + time.Duration(n-paid)*time.Second/time.Duration(p.rate))
	return pause
}
