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
	logBytes          int64 // how far the queues have gone past the saved summary
}

// allowedSkips returns how many intervals Run may skip before this flush.
func (w flushWork) allowedSkips() int {
	if w.logBytes >= maxUnflushed {
		return 0
	}
	return max(min(w.files/filesPerSkip, maxSkipsForFiles), min(w.liteTopics/liteTopicsPerSkip, maxSkipsForLite))
}

// allowedSkips returns how many intervals Run may skip. It skips none while retention or a recreated queue needs a flush.
func (s *Set) allowedSkips() int {
	s.flushing.Lock()
	defer s.flushing.Unlock()
	s.writing.Lock()
	defer s.writing.Unlock()
	if s.dropPending || s.recreatedEnd > max(s.saved, 0) {
		return 0
	}
	files := max(len(s.buffered), len(s.dirty)) // A queue may be in both lists.
	work := flushWork{files: files, logBytes: s.dispatched - s.saved}
	if s.lite.Changed() {
		work.liteTopics = s.lite.Len()
	}
	return work.allowedSkips()
}
