package replication

import "sync/atomic"

// BadFirsts counts the connections that were not accepted.
func (m *Master) BadFirsts() int64 { return sum(&m.count.badFirst) }

// BadReports counts the reports of sessions that were not accepted.
func (m *Master) BadReports() int64 { return sum(&m.count.badReport) }

func sum(by *[numBadReasons]atomic.Int64) int64 {
	var n int64
	for i := range by {
		n += by[i].Load()
	}
	return n
}
