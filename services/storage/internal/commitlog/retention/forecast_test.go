package retention

import (
	"testing"
	"time"
)

func TestForecast(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	// The log has taken 1 MiB a second for the last 10 hours, if it is that long.
	older := func(age time.Duration) int64 { return max(0, int64((10*time.Hour-age).Seconds())) * mib }
	for name, tc := range map[string]struct {
		idle, busy  time.Duration // of the samples
		log, others int64         // bytes a second while busy
		room        int64
		policy      Policy
		minutes     int // 0: it will not be full
	}{
		"steady":                 {0, 3 * time.Minute, mib, 0, gib, Policy{}, 18},
		"other files":            {0, 3 * time.Minute, 0, mib, gib, Policy{MaxAge: 72 * time.Hour}, 18},
		"room for two hours":     {0, time.Hour, mib, 0, 7 * gib, Policy{}, 0},
		"a burst":                {time.Hour, time.Minute, 100 * mib, 0, 100 * gib, Policy{}, 0},
		"a burst that fills it":  {time.Hour, 30 * time.Second, 100 * mib, 0, 7 * gib, Policy{}, 1},
		"files expire too late":  {0, time.Hour, mib, 0, gib, Policy{MaxAge: 72 * time.Hour}, 18},
		"files expire in time":   {0, time.Hour, mib, 0, gib, Policy{MaxAge: 10 * time.Hour}, 0},
		"more comes than goes":   {0, time.Hour, 2 * mib, 0, gib, Policy{MaxAge: 10 * time.Hour}, 18},
		"files expire soon":      {0, time.Hour, mib, 0, gib, Policy{MaxAge: time.Minute}, 0},
		"the size is bounded":    {0, time.Hour, mib, 0, gib, Policy{MaxSize: 36_500 * mib}, 0},
		"the bound is too large": {0, time.Hour, mib, 0, gib, Policy{MaxSize: 100 * gib}, 18},
		"removal is forced":      {0, time.Hour, mib, 0, gib, Policy{ForceDiskPercent: 85}, 0},
	} {
		var trend UsageTrend
		for at := -tc.idle; at <= tc.busy; at += SampleInterval {
			seconds := int64(max(at, 0).Seconds())
			trend.Add(tc.log*seconds, tc.others*seconds)
		}
		in, rate := trend.ForecastDiskFull(tc.policy, DiskUsage{Free: tc.room, LogLength: 36_000 * mib, FileSize: 64 * mib, BytesOlderThan: older})
		if int(in.Minutes()) != tc.minutes || (rate > 0) != (tc.minutes > 0) || len(trend.samples) > maxSamples {
			t.Errorf("%s: full in %v at %d bytes a second, want %d minutes", name, in, rate, tc.minutes)
		}
	}
}

func TestSpaceForLessThanAFileIsNoRoom(t *testing.T) {
	const kib, mib = 1 << 10, 1 << 20
	var trend UsageTrend
	for at := time.Duration(0); at <= 3*time.Minute; at += SampleInterval {
		trend.Add(100*kib*int64(at.Seconds()), 0)
	}
	in, _ := trend.ForecastDiskFull(Policy{},
		DiskUsage{Free: 900 * mib, Preallocated: 100 * mib, LogLength: 924 * mib, FileSize: 1024 * mib})
	if in != 18*time.Minute {
		t.Errorf("the disk is full in %v, want 18 minutes", in)
	}
}

func TestForecastDoesNotCountOnFilesThatWaitForTheArchive(t *testing.T) {
	const mib = 1 << 20
	var trend UsageTrend
	for i := range int64(periods + 1) {
		trend.Add(i*100*mib, 0)
	}
	for i, step := range []struct {
		reason string
		fills  bool
	}{{"", false}, {ReasonArchiveLacks, false}, {ReasonArchiveLacks, true}, {ReasonArchiveLacks, true}, {"", false}} {
		trend.RecordHoldReason(step.reason)
		_, rate := trend.ForecastDiskFull(Policy{MaxSize: 512 * mib},
			DiskUsage{Free: 512 * mib, LogLength: 512 * mib, FileSize: 64 * mib})
		if rate > 0 != step.fills {
			t.Errorf("step %d: the disk fills at %d", i, rate)
		}
	}
}
