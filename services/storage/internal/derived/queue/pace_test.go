package queue

import "testing"

func TestCostlyFlushesAreRarer(t *testing.T) {
	for work, want := range map[flushWork]int{
		{files: 99, liteTopics: 100}:                  0,
		{files: 100}:                                  1,
		{files: 50_000}:                               5,
		{files: 50_000, logBytes: maxUnflushed}:       0,
		{files: 100, liteTopics: 100_000}:             5,
		{liteTopics: 100_000, logBytes: maxUnflushed}: 0,
		{liteTopics: 3_000_000}:                       30,
	} {
		if got := work.allowedSkips(); got != want {
			t.Errorf("%+v allows %d skips, want %d", work, got, want)
		}
	}
}
