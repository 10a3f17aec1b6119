package traffic

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"
)

var start = time.Date(2030, 5, 6, 22, 0, 1, 0, time.FixedZone("east", 8*3600))

// TestWindowsHoldWhatCameInTheirTime compares with a list of all calls, across short and long pauses.
func TestWindowsHoldWhatCameInTheirTime(t *testing.T) {
	random, table, name, now := rand.New(rand.NewPCG(1, 2)), NewTable(start), TopicGroup{Topic: "T"}, start
	var calls []time.Time
	for range 1000 {
		now = now.Add(time.Duration(random.Int64N(int64(time.Second) << random.IntN(19))))
		if random.IntN(4) > 0 {
			table.Add(now, 2, 100, name)
			calls = append(calls, now)
		}
		f, err := table.RecentWindows(now, name)
		if all, _ := table.RecentWindows(now, TopicGroup{}); err != nil || all != f {
			t.Fatalf("%v: the only name has %+v, and all have %+v", err, f, all)
		}
		for most, w := range map[time.Duration]Window{
			10 * time.Second: f.TenSeconds, time.Minute: f.Minute, 10 * time.Minute: f.TenMinutes, time.Hour: f.Hour,
			24 * time.Hour: f.Day,
		} {
			var want Count
			for _, at := range calls {
				if now.Sub(at) <= w.Length {
					want.add(Count{1, 2, 100})
				}
			}
			if age := now.Sub(start); w.Count != want || w.Length > min(most, age) || w.Length < min(most/2, age) {
				t.Fatalf("after %v, the window of %v is %+v, want %+v", age, most, w, want)
			}
		}
	}
}

func TestALateCallIsCounted(t *testing.T) {
	table, now := NewTable(start), start.Add(time.Hour)
	table.Add(now, 1, 1)
	table.Add(now.Add(-time.Minute), 1, 1)
	if f, _ := table.RecentWindows(now, TopicGroup{}); f.TenSeconds.Messages != 2 {
		t.Errorf("%+v", f)
	}
}

func TestTotalsTurnAtLocalMidnight(t *testing.T) {
	table := NewTable(start)
	for _, step := range []struct {
		hours, add int
		want       [3]int64
	}{
		{0, 1, [3]int64{1, 0, 0}},
		{1, 2, [3]int64{3, 0, 0}},
		{2, 4, [3]int64{7, 3, 0}},
		{26, 8, [3]int64{15, 7, 3}},
		{74, 16, [3]int64{31, 15, 15}}, // after a day without traffic
	} {
		now := start.Add(time.Duration(step.hours) * time.Hour)
		table.Add(now, step.add, 0)
		got := table.Totals(now)
		if [3]int64{got.Now.Messages, got.TodayMorning.Messages, got.YesterdayMorning.Messages} != step.want {
			t.Errorf("after %d hours: %+v, want %v", step.hours, got, step.want)
		}
	}
}

func TestAFullTableSaysSoAndDropsIdleNames(t *testing.T) {
	table, busy, late := NewTable(start), TopicGroup{Topic: "0"}, TopicGroup{Topic: "late"}
	for i := range MaxNames {
		table.Add(start, 1, 1, TopicGroup{Topic: fmt.Sprint(i)})
	}
	table.Add(start.Add(idleTime), 1, 1, busy, late)
	if _, err := table.RecentWindows(start.Add(idleTime), late); !errors.Is(err, ErrNotCounted) || len(table.byTopicGroup) != MaxNames {
		t.Errorf("%v, with %d names", err, len(table.byTopicGroup))
	}
	now := start.Add(idleTime + sweepEvery)
	table.Add(now, 1, 1, late)
	for name, want := range map[TopicGroup]int64{busy: 2, late: 1, {}: MaxNames + 2} {
		if f, err := table.RecentWindows(now, name); err != nil || f.Hour.Messages != want {
			t.Errorf("%v has %d messages, want %d: %v", name, f.Hour.Messages, want, err)
		}
	}
}

func BenchmarkAdd(b *testing.B) {
	table := NewTable(start)
	b.ReportAllocs()
	for b.Loop() {
		table.Add(start, 1, 1024, TopicGroup{Topic: "orders"})
	}
}
