package keyindex

import (
	"cmp"
	"context"
	"slices"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/storage/internal/derived"
)

// verifyAtStart is how much of the newest files a start reads although the summary lists them, bytes.
const verifyAtStart = 256 << 20

// entryPosition is an entry of a file in a list; {len(list), 1} is after all.
type entryPosition struct {
	file  int
	entry int32
}

// verifier finds out how much of the files agrees with the log. It changes nothing on disk.
type verifier struct {
	folder
	log        derived.Records
	table      *table
	budget     int64 // a file of the summary is not read when more bytes of index follow it
	compareAll bool  // also the part of the log that the summary covers

	saved   summary
	expired []file // the files whose records the log no longer has
	found   []file // the others, as they are on disk
	files   []file // the first of the found files, as far as their entries are valid
	trusted int    // how many of those files are as the summary says
	loaded  file   // the file whose slots the table has
	damaged string // the file that is not valid, if one is

	end    entryPosition // the entries before it agree with the log
	resume int64         // log offset of the first record that they lack
	lacks  bool          // that record has keys
}

// run verifies the folder. Numbers of want that are not 0 replace the numbers found in the files.
func (s *verifier) run(ctx context.Context, want Layout) (err error) {
	if s.saved, err = s.loadSummary(); err != nil {
		return err
	}
	if s.found, err = s.list(); err != nil {
		return err
	}
	if s.layout, err = s.findLayout(s.found, s.saved.Layout); err != nil {
		return err
	}
	s.layout = Layout{cmp.Or(want.Slots, s.layout.Slots), cmp.Or(want.Entries, s.layout.Entries)}
	s.resume = s.log.FirstOffset()
	n := countBefore(s.found, s.resume)
	s.expired, s.found = s.found[:n], s.found[n:]
	s.saved.Files = s.saved.Files[countBefore(s.saved.Files, s.resume):]
	if err := s.verify(ctx); err != nil {
		return err
	}
	for ; s.trusted > 0 && !s.compareAll; s.trusted-- {
		f := s.files[s.trusted-1]
		ok, err := s.endsInLog(f)
		if err != nil {
			return err
		}
		if ok {
			s.resume = f.EndOffset
			break
		}
	}
	if s.end, err = s.seek(s.files, s.resume); err != nil {
		return err
	}
	return s.compare(ctx)
}

// countBefore returns how many files at the start of the list end before the log offset.
func countBefore(files []file, offset int64) (n int) {
	for n < len(files) && files[n].EndOffset < offset {
		n++
	}
	return n
}

// verify fills in files and trusted.
func (s *verifier) verify(ctx context.Context) error {
	var newer int64
	for _, f := range s.found {
		newer += s.layout.entryAt(f.Next)
	}
	for i, f := range s.found {
		newer -= s.layout.entryAt(f.Next)
		known := s.trusted == i && i < len(s.saved.Files) && s.saved.Layout == s.layout &&
			s.saved.Files[i].Name == f.Name && s.saved.Files[i].Next == f.Next
		listed := known && s.saved.Files[i].header == f.header
		sound := f.size == s.layout.fileSize() && listed == known
		if listed && sound && newer > s.budget {
			s.files = append(s.files, s.saved.Files[i])
			s.trusted++
			continue
		}
		got, err := s.table.load(ctx, s.folder, f, f.Next)
		if err != nil {
			return err
		}
		changed := listed && got.Sum != s.saved.Files[i].Sum
		s.loaded = got
		if changed || got.Next == 1 || i > 0 && got.BeginOffset < s.files[i-1].EndOffset {
			s.damaged = f.Name
			return nil
		}
		s.files = append(s.files, got)
		entries := got.Next == f.Next && got.EndOffset == f.EndOffset
		if listed && entries {
			s.trusted++
		}
		if !sound || !entries || slices.Contains(s.table.dirty, true) {
			s.damaged = f.Name
			return nil
		}
	}
	return nil
}

// endsInLog reports whether the log has the record of the last entry of a file. It then has all records before it too.
func (s *verifier) endsInLog(f file) (ok bool, err error) {
	p, err := s.seek(s.files, f.EndOffset)
	if err != nil {
		return false, err
	}
	unique, err := s.entry(s.files[p.file].Name, p.entry)
	if err != nil {
		return false, err
	}
	err = s.log.At(f.EndOffset, func(v *record.View) {
		ok = slices.Contains(appendKeys(nil, v), key{unique.hash, unique.offset, f.EndTime})
	})
	return ok, err
}

// seek returns the first entry at or after a log offset.
func (d folder) seek(files []file, offset int64) (entryPosition, error) {
	p := entryPosition{countBefore(files, offset), 1}
	if p.file == len(files) {
		return p, nil
	}
	for last := files[p.file].Next - 1; p.entry < last; {
		mid := p.entry + (last-p.entry)/2
		e, err := d.entry(files[p.file].Name, mid)
		if err != nil {
			return p, err
		}
		if e.offset < offset {
			p.entry = mid + 1
		} else {
			last = mid
		}
	}
	return p, nil
}

// compare moves resume and end forward, as long as each key of the log has its entry.
func (s *verifier) compare(ctx context.Context) error {
	c := cursor{folder: s.folder, files: s.files, entryPosition: s.end}
	var keys []key
	for ctx.Err() == nil {
		keys = keys[:0]
		next, err := s.log.Scan(s.resume, func(v *record.View) { keys = appendKeys(keys, v) })
		if err != nil || next == s.resume {
			return err
		}
		for i, k := range keys {
			if !c.find(k) {
				s.resume, s.lacks = k.offset, true
				return c.err
			}
			if i+1 == len(keys) || keys[i+1].offset != k.offset {
				for e, ok := c.peek(); ok && e.offset == k.offset; e, ok = c.peek() { // the entry of its tag
					c.skip()
				}
				s.end = c.entryPosition
			}
		}
		s.resume = next
		if c.err != nil {
			return c.err
		}
	}
	return ctx.Err()
}

// cursor reads the entries of files in order.
type cursor struct {
	entryPosition
	folder    folder
	files     []file
	buf, rest []byte
	err       error
}

func (c *cursor) peek() (entry, bool) {
	if c.file == len(c.files) || c.err != nil {
		return entry{}, false
	}
	if len(c.rest) == 0 {
		f := c.files[c.file]
		n := int(min(chunk, int64(f.Next-c.entry)*entrySize))
		c.buf = slices.Grow(c.buf, n)
		c.rest = c.buf[:n]
		c.err = c.folder.read(f.Name, c.rest, c.folder.layout.entryAt(c.entry))
	}
	return decodeEntry(c.rest), c.err == nil
}

func (c *cursor) skip() {
	c.rest = c.rest[entrySize:]
	c.entry++
	if c.entry == c.files[c.file].Next {
		c.entryPosition = entryPosition{c.file + 1, 1}
	}
}

// find moves past the entry of k and reports whether it is there. Other entries before it do no harm: they come from
// damaged records, or are repeats by a broker.
func (c *cursor) find(k key) bool {
	for e, ok := c.peek(); ok && e.offset <= k.offset; e, ok = c.peek() {
		f := &c.files[c.file]
		timely := e.seconds == f.seconds(k.storeTime)
		if c.entry == 1 {
			timely = f.BeginTime == k.storeTime
		}
		c.skip()
		if e.offset == k.offset && e.hash == k.hash {
			return timely
		}
	}
	return false
}

// firstBadFile returns the first file of which something is wrong, or not in the log; "" when there is none.
func (s *verifier) firstBadFile() string {
	if s.end.file < len(s.files) {
		return s.files[s.end.file].Name
	}
	return s.damaged
}
