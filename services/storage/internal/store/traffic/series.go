package traffic

import "time"

// Count is an amount of traffic.
type Count struct{ Calls, Messages, Bytes int64 }

func (c *Count) add(more Count) {
	c.Calls, c.Messages, c.Bytes = c.Calls+more.Calls, c.Messages+more.Messages, c.Bytes+more.Bytes
}

// Window is the traffic of the time up to now. Its length is at most what its name in RecentWindows says.
type Window struct {
	Count
	Length time.Duration
}

// RecentWindows describe one kind of traffic.
type RecentWindows struct {
	TenSeconds, Minute, TenMinutes, Hour, Day Window
}

// ringLayout is the part of a series' slots that has one resolution. A time's slot is its Unix time / slotSeconds.
type ringLayout struct {
	firstSlot, slots int64
	slotSeconds      int64 // seconds
}

var (
	minute = ringLayout{0, 12, 5}
	hour   = ringLayout{12, 12, 300}
	day    = ringLayout{24, 24, 3600}
)

// series is the traffic of the last day.
type series struct {
	lastActiveSecond int64 // the latest second with traffic, since 1970
	slots            [48]Count
	cachedTopicTotal *topicTotal // the total of its topic, if that is among the MaxTopics
}

func (s *series) add(second int64, c Count) {
	second = max(second, s.lastActiveSecond) // callers read the clock before they take the lock
	for _, r := range [...]ringLayout{minute, hour, day} {
		slot := second / r.slotSeconds
		if second != s.lastActiveSecond {
			for n := max(s.lastActiveSecond/r.slotSeconds+1, slot-r.slots+1); n <= slot; n++ {
				s.slots[r.firstSlot+n%r.slots] = Count{}
			}
		}
		s.slots[r.firstSlot+slot%r.slots].add(c)
	}
	s.lastActiveSecond = second
}

// sumWindow adds up the last slots of a ring, the current one included. Nothing was counted before began.
func (s *series) sumWindow(r ringLayout, slots int64, began, now time.Time) (w Window) {
	from := max(0, max(now.Unix(), s.lastActiveSecond)/r.slotSeconds-slots+1)
	for n := from; n <= s.lastActiveSecond/r.slotSeconds; n++ {
		w.add(s.slots[r.firstSlot+n%r.slots])
	}
	w.Length = max(0, min(now.Sub(time.Unix(from*r.slotSeconds, 0)), now.Sub(began)))
	return w
}

func (s *series) recentWindows(began, now time.Time) RecentWindows {
	return RecentWindows{
		TenSeconds: s.sumWindow(minute, 2, began, now), Minute: s.sumWindow(minute, minute.slots, began, now),
		TenMinutes: s.sumWindow(hour, 2, began, now), Hour: s.sumWindow(hour, hour.slots, began, now),
		Day: s.sumWindow(day, day.slots, began, now),
	}
}

// Totals count from the start of the process to three points in time. Days follow the local time zone.
type Totals struct{ Now, TodayMorning, YesterdayMorning Count }

type dailyTotals struct {
	Totals
	nextMidnight time.Time
}

// rollOver begins a new day if now is in one.
func (t *dailyTotals) rollOver(now time.Time) {
	if now.Before(t.nextMidnight) {
		return
	}
	t.YesterdayMorning = t.Now
	if now.Before(t.nextMidnight.AddDate(0, 0, 1)) {
		t.YesterdayMorning = t.TodayMorning
	}
	year, month, today := now.Date()
	t.TodayMorning, t.nextMidnight = t.Now, time.Date(year, month, today+1, 0, 0, 0, 0, now.Location())
}
