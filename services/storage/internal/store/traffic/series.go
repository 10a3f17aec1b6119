package traffic

import "time"

// Count is an amount of traffic.
type Count struct{ Calls, Messages, Bytes int64 }

func (c *Count) add(more Count) {
	c.Calls, c.Messages, c.Bytes = c.Calls+more.Calls, c.Messages+more.Messages, c.Bytes+more.Bytes
}

// Window is the traffic of the time up to now. Its length is at most what its name in Figures says.
type Window struct {
	Count
	Length time.Duration
}

// Figures describe one kind of traffic.
type Figures struct {
	TenSeconds, Minute, TenMinutes, Hour, Day Window
}

// ring is the part of a series' slots that has one resolution. A time's slot is its Unix seconds divided by the width.
type ring struct {
	first, slots int64
	width        int64 // seconds
}

var (
	minute = ring{0, 12, 5}
	hour   = ring{12, 12, 300}
	day    = ring{24, 24, 3600}
)

// series is the traffic of the last day.
type series struct {
	last  int64 // the latest second with traffic, since 1970
	slots [48]Count
	topic *topicTotal // the total of its topic, if that is among the MaxTopics
}

func (s *series) add(second int64, c Count) {
	second = max(second, s.last) // callers read the clock before they take the lock
	for _, r := range [...]ring{minute, hour, day} {
		slot := second / r.width
		if second != s.last {
			for n := max(s.last/r.width+1, slot-r.slots+1); n <= slot; n++ {
				s.slots[r.first+n%r.slots] = Count{}
			}
		}
		s.slots[r.first+slot%r.slots].add(c)
	}
	s.last = second
}

// window adds up the last slots of a ring, the current one included. Nothing was counted before began.
func (s *series) window(r ring, slots int64, began, now time.Time) (w Window) {
	from := max(0, max(now.Unix(), s.last)/r.width-slots+1)
	for n := from; n <= s.last/r.width; n++ {
		w.add(s.slots[r.first+n%r.slots])
	}
	w.Length = max(0, min(now.Sub(time.Unix(from*r.width, 0)), now.Sub(began)))
	return w
}

func (s *series) figures(began, now time.Time) Figures {
	return Figures{
		TenSeconds: s.window(minute, 2, began, now), Minute: s.window(minute, minute.slots, began, now),
		TenMinutes: s.window(hour, 2, began, now), Hour: s.window(hour, hour.slots, began, now),
		Day: s.window(day, day.slots, began, now),
	}
}

// Totals count from the start of the process to three points in time. Days follow the local time zone.
type Totals struct{ Now, TodayMorning, YesterdayMorning Count }

type totals struct {
	Totals
	tomorrow time.Time
}

// rollOver begins a new day if now is in one.
func (t *totals) rollOver(now time.Time) {
	if now.Before(t.tomorrow) {
		return
	}
	t.YesterdayMorning = t.Now
	if now.Before(t.tomorrow.AddDate(0, 0, 1)) {
		t.YesterdayMorning = t.TodayMorning
	}
	year, month, today := now.Date()
	t.TodayMorning, t.tomorrow = t.Now, time.Date(year, month, today+1, 0, 0, 0, 0, now.Location())
}
