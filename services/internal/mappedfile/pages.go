package mappedfile

import "encoding/binary"

const (
	// stretch is how far the writer advances between two looks at the pages in front of it, bytes.
	stretch = 256 << 10
	// writeAhead is how far in front of the writer pages are read back, bytes.
	writeAhead = 4 << 20
)

// Pages makes the pages in front of one writer of one file ready. The zero value is for a file without writes.
type Pages struct {
	seen  int64 // end in the file of the current stretch
	reads int64 // File.reads at the last look
	asked int64 // end in the file of what was read back
}

// Use is called before n bytes are written at pos of f. It requests the pages in front of the writer while readers use
// the disk. These readers push the unused pages of the file out of the page cache, and a write to such a page would
// wait for the disk, behind all of them.
func (p *Pages) Use(f *File, pos, n int64) {
	if pos+n <= p.seen {
		return
	}
	p.seen = pos + n + stretch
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

// Used returns the length of b without the zeros at its end.
func Used(b []byte) int {
	n := len(b)
	for n >= 8 && binary.NativeEndian.Uint64(b[n-8:]) == 0 {
		n -= 8
	}
	for n > 0 && b[n-1] == 0 {
		n--
	}
	return n
}
