package delivery

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

// ErrNotSavedHere is how Handback.SaveLevels says that another node saves them for now.
var ErrNotSavedHere = errors.New("the master saves the delay offsets")

// Handback keeps the files from which a RocketMQ broker learns what is delivered. They may be behind the log, which
// costs repeats; so they stay as they are until Tandem has closed a record or truncated the log.
// Transactions need none.
type Handback struct {
	Service *Service
	Timer   TimerFiles
	// SaveLevels saves the queue offset of the first waiting message of each delay level.
	SaveLevels func(context.Context, map[int32]int64) error

	levels    map[int32]int64 // as last saved
	timer     *int64          // the offset in the timer's queue, as last saved
	history   *watermark.Mark // a truncation of the log closes it
	resolveAt time.Time
}

// Run saves the progress every second until ctx ends, and then once more.
func (h *Handback) Run(ctx context.Context) error {
	const reportAfter = 30 // A restart of config sync should log nothing.
	s := h.Service
	h.history = s.log.Readable()
	for failures := 0; backoff.Sleep(ctx, time.Second); {
		err := h.save(ctx)
		if err == nil {
			failures = 0
			continue
		}
		failures++
		if failures == reportAfter {
			h.warn(err)
		}
	}
	if len(s.index.Table().Summary().Last) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	if t, err := s.currentTerm(ctx); err == nil {
		_ = s.catchUp(ctx, t) // else the progress lacks the last round
	}
	h.warn(h.save(ctx))
	return nil
}

func (h *Handback) warn(err error) {
	if err != nil {
		h.Service.o.Log.Warn("the progress of deliveries is not saved for RocketMQ, which would repeat some of them "+
			"if it got this folder; Tandem does not need it", "error", err)
	}
}

// outdated reports whether RocketMQ's progress files for a kind of waiting records would be wrong.
func (h *Handback) outdated(sum waiting.Summary, kind waiting.Queue) bool {
	return sum.LastClose[kind] > 0 || h.history != nil && h.history.Err() != nil &&
		slices.ContainsFunc(sum.Last, func(e waiting.Entry) bool { return e.Queue.Kind() == kind })
}

func (h *Handback) save(ctx context.Context) error {
	table := h.Service.index.Table()
	began := time.Now()
	if began.After(h.resolveAt) { // keeps Status current; with millions of records it takes a while
		err := table.Resolve()
		h.resolveAt = began.Add(50 * time.Since(began))
		if err != nil {
			return err
		}
	}
	sum := table.Summary()
	levels, timer := map[int32]int64{}, int64(0)
	for _, last := range sum.Last {
		first := last.QueueOffset + 1
		if err := table.Each(last.Queue, func(e waiting.Entry) bool { first = e.QueueOffset; return false }); err != nil {
			return err
		}
		if last.Queue == waiting.Timers {
			timer = first
		} else if last.Queue >= waiting.Levels {
			levels[int32(last.Queue-waiting.Levels)+1] = first
		}
	}
	newLevels := h.outdated(sum, waiting.Levels) && !maps.Equal(levels, h.levels)
	newTimer := h.timer == nil && h.outdated(sum, waiting.Timers) || h.timer != nil && *h.timer != timer
	if !newLevels && !newTimer {
		return nil
	}
	if _, err := h.Service.log.FlushNow(ctx); err != nil {
		return err
	}
	var timerErr, levelsErr error
	if newTimer {
		if timerErr = h.Timer.StartAt(timer, began); timerErr == nil {
			h.timer = &timer
		}
	}
	if newLevels {
		if levelsErr = h.SaveLevels(ctx, levels); levelsErr == nil {
			h.levels = levels
		} else if errors.Is(levelsErr, ErrNotSavedHere) {
			levelsErr = nil
		}
	}
	return errors.Join(timerErr, levelsErr)
}

// Finish lists the timed messages that wait, so that RocketMQ repeats none of those between them. The log has ended,
// the index has read it, and Run has returned.
func (h *Handback) Finish(ctx context.Context) {
	s := h.Service
	table := s.index.Table()
	sum := table.Summary()
	if n := sum.Open[waiting.Timers]; n > 0 {
		s.o.Log.InfoContext(ctx, "timed messages wait in this folder: Tandem and RocketMQ 5 deliver them, "+
			"RocketMQ 4.9 would leave them", "timed_messages", n)
	}
	for _, last := range sum.Last {
		if last.Queue != waiting.Timers || !h.outdated(sum, waiting.Timers) {
			continue
		}
		if _, err := s.log.FlushNow(ctx); err != nil {
			h.warn(err)
		} else if sum.Open[waiting.Timers] == 0 {
			h.warn(h.Timer.StartAt(last.QueueOffset+1, time.Now()))
		} else {
			h.warn(h.Timer.List(last, time.Now(), func(add AddTimer) error { return h.eachTimer(ctx, table, add) }))
		}
	}
}

func (h *Handback) eachTimer(ctx context.Context, table *waiting.Table, add AddTimer) (err error) {
	const near = 16 << 20 // records within so many bytes count as stored with the first of them
	var stored, known int64
	readErr := table.Each(waiting.Timers, func(e waiting.Entry) bool {
		if e.Offset >= known {
			if r, err := h.Service.read(e); err == nil {
				stored, known = r.View.StoreTimestamp, e.Offset+near
			}
		}
		err = cmp.Or(ctx.Err(), add(e, stored))
		return err == nil
	})
	return cmp.Or(err, readErr)
}
