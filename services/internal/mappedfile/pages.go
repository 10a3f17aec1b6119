package mappedfile

// Pages are made ready for stores `stretch` bytes at a time while those fill that within `quick`: one call for all of them costs a
// third of a fault for each. Slower stores pay for the faults, as a page that is ready goes to disk with the next flush, written
// or not.
const (
	stretch = 256 << 10
	quick   = 50 // ms
	// writeAhead is how far in front of the writer pages are read back, bytes.
	writeAhead = 4 << 20
)

// Pages makes the pages in front of one writer of one file ready. The zero value is for a file that nothing was stored to yet.
type Pages struct {
	seen  int64 // end in the file of what was made ready, or passed by
	since int64 // when the first store into it came, ms
	reads int64 // File.reads at that time
	asked int64 // end in the file of what was read back
}

// Use is called before n bytes are written at pos of f, at the time ms. It changes no byte, and where it fails the
// stores fault as they would without it.
func (p *Pages) Use(f *File, pos, n, ms int64) {
	if pos+n <= p.seen {
		return
	}
	p.readBack(f, pos)
	if f.write != nil && ms-p.since < quick {
		f.Store(func() { _ = f.write.Populate(pos, min(n+stretch, f.size-pos)) })
	}
	p.seen, p.since = pos+n+stretch, ms
}

// readBack requests the pages in front of the writer while readers use the disk. These readers push the unused pages of
// the file out of the page cache, and a write to such a page would wait for the disk, behind all of them.
func (p *Pages) readBack(f *File, pos int64) {
	if f.cache == nil || f.reads.Load() == p.reads {
		return
	}
	p.reads = f.reads.Load()
	to := min(pos+writeAhead, f.size)
	if from := f.firstMissing(f.usage(), min(max(pos, p.asked), to), to); from < to {
		f.cache.Request(from, to-from)
	}
	p.asked = to
}
