package acks_test

import (
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/watermark"
	"github.com/tandemlog/tandem/services/storage/internal/replication/acks"
)

func TestALimitHoldsBackWhatTheSlaveConfirms(t *testing.T) {
	p := acks.Pair{Tracker: acks.New(1, 1000, func() int64 { return 300 })}
	p.Open(100)
	p.Limit(150)
	slave := &acks.Member{Key: acks.Key{Node: 1}, Counts: true}
	p.Join(slave, 50, time.Now(), time.Time{})
	if got := p.Reported(); got != 0 {
		t.Errorf("a slave before the epoch has reported %d", got)
	}
	p.Report(slave, 300, time.Now())
	for _, limit := range []int64{150, 200, watermark.Max} {
		p.Limit(limit)
		confirmed, acked := p.Acked(1).Load(), p.Tracker.Acked(1).Load()
		if want := min(limit, 300); confirmed != want || acked != want || p.Reported() != 300 {
			t.Errorf("limit %d: confirmed %d, acked %d, reported %d", limit, confirmed, acked, p.Reported())
		}
	}
}
