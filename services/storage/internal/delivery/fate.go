package delivery

import (
	"context"
	"errors"
	"math"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived/keyindex"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// Fate is what has become of a delayed or half message. Its numbers are the same as in the proto's DeliveryState.
type Fate int32

// The fates.
const (
	FateUnknown Fate = iota
	FateDelayed
	FateDelivered
	FateRecalled
	FateOpen
	FateCommitted
	FateRolledBack
	FateGivenUp
	FateTopicDeleted
)

var (
	fatesOfDelayed = [...]Fate{waiting.Open: FateDelayed, waiting.Closed: FateDelivered, waiting.Marked: FateRecalled}
	fatesOfHalves  = [...]Fate{waiting.Open: FateOpen, waiting.Closed: FateRolledBack, waiting.Marked: FateCommitted}
)

// FateOf says what has become of the message of a waiting record. Every node answers, as far as its log is readable.
func (s *Service) FateOf(ctx context.Context, v *record.View) (Fate, error) {
	e, waits := s.o.Rules.EntryOf(v)
	if !waits || e.Queue == waiting.Timers && waiting.IsRecall(v) {
		return FateUnknown, nil
	}
	if s.store.IsDeleted(v) {
		return FateTopicDeleted, nil
	}
	var table *waiting.Table
	err := s.feed.Read(ctx, func() error {
		table = s.index.Table()
		return table.Resolve()
	})
	if err != nil {
		return FateUnknown, err
	}
	last, state, err := table.Find(e)
	switch {
	case err != nil:
		return FateUnknown, err
	case e.Queue >= waiting.Levels && state == waiting.Unknown: // The table forgets them, as none can be recalled.
		return FateDelivered, nil
	case e.Queue != waiting.Halves:
		return fatesOfDelayed[state], nil
	case state != waiting.Provisional:
		return fatesOfHalves[state], nil
	}
	return s.fateOfProvisional(ctx, v, last)
}

// DueOf returns when the message of a delayed record is due, in Unix ms. It returns 0 for any other record.
func (s *Service) DueOf(v *record.View) int64 {
	if e, waits := s.o.Rules.EntryOf(v); waits && e.Queue != waiting.Halves {
		return e.Due
	}
	return 0
}

// fateOfProvisional tells a give-up from the rollback of a check by the copy that it leaves. A node without a key index
// calls both a rollback. last is the newest record of the transaction.
func (s *Service) fateOfProvisional(ctx context.Context, half *record.View, last waiting.Entry) (Fate, error) {
	id, _ := half.Property(record.PropertyUniqueKey)
	copies, _, err := s.store.GetByKey(ctx, &store.KeyGet{
		Query: keyindex.Query{
			Topic: rocketmq.TopicTransactionCheckMax, Key: string(id), Unique: true,
			To: math.MaxInt64, Before: math.MaxInt64,
		},
		MaxMessages: 1, MaxFirstBytes: math.MaxInt,
	})
	switch {
	case len(copies) > 0 && copies[0].Offset > last.Offset:
		return FateGivenUp, nil
	case err != nil && !errors.Is(err, store.ErrNoKeyIndex):
		return FateUnknown, err
	}
	return FateRolledBack, nil
}
