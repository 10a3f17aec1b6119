package queue

// A flush syncs the file of each queue that has grown, and rewrites the whole table of lite topics. The log has all
// that a flush saves, so Run leaves out some flushes that would cost much.
const (
	// Run skips one interval for each filesPerSkip files. With maxSkipsForFiles, it flushes once a minute, like RocketMQ.
	filesPerSkip, maxSkipsForFiles = 100, 5
	// Run skips one interval for each liteTopicsPerSkip lite topics.
	liteTopicsPerSkip, maxSkipsForLite = 20_000, 30
	// maxUnflushed ends the skipping. It is how many bytes of the log a start after a crash would read again.
	maxUnflushed = 64 << 20
)

// flushWork is what a flush would have to write.
type flushWork struct {
	files, liteTopics int
	mustReach         int64 // No flush is skipped until one has reached this log offset.
}

// flushPace is what Run knows of its last flush.
type flushPace struct {
	skipped    int   // intervals since
	dispatched int64 // log offset
}

func (p *flushPace) skips(w flushWork, dispatched int64) bool {
	allowed := max(min(w.files/filesPerSkip, maxSkipsForFiles), min(w.liteTopics/liteTopicsPerSkip, maxSkipsForLite))
	if p.skipped < allowed && p.dispatched >= w.mustReach && dispatched-p.dispatched < maxUnflushed {
		p.skipped++
		return true
	}
	*p = flushPace{dispatched: dispatched}
	return false
}

// postpones reports whether Run leaves out a flush. It never does while retention waits for one.
func (s *Set) postpones(p *flushPace) bool {
	s.writing.Lock()
	defer s.writing.Unlock()
	files := max(len(s.buffered), len(s.dirty)) // A queue may be in both lists.
	work := flushWork{files: files, mustReach: s.recreatedEnd}
	if s.lite.Changed() {
		work.liteTopics = s.lite.Len()
	}
	return !s.dropPending && p.skips(work, s.dispatched)
}
