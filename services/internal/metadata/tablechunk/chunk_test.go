package tablechunk

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"testing"

	"github.com/tandemlog/tandem/services/internal/packed"
)

// notes is a Content whose unknown fields and entries are one text each.
type notes struct {
	head Head
	all  []string
}

func (n *notes) Begin(h Head) error           { n.head = h; return nil }
func (n *notes) ReadUnknown(r *packed.Reader) { n.all = append(n.all, "unknown "+r.Text()) }
func (n *notes) Delete(key string, change int64) {
	n.all = append(n.all, fmt.Sprintf("deleted %s %d", key, change))
}

func (n *notes) ReadEntry(r *packed.Reader, change int64, absent uint32) error {
	n.all = append(n.all, fmt.Sprintf("entry %s %d %d", r.Text(), change, absent))
	return nil
}

var head = Head{Kind: Groups, From: Version{1, 2, 3}, To: Version{4, 5, 6}, TableHash: 7, TotalEntries: 2, TotalDeletions: 2}

// write returns a chunk with one deletion and one entry.
func write(h Head, number int, last bool) []byte {
	b := AppendHead(nil, h, number)
	if h.HasUnknownFields(number) {
		b = packed.AppendText(b, "u")
	}
	b = AppendDeletion(AppendDeletionCount(b, 1), "d", int64(number))
	return AppendEnd(packed.AppendText(AppendEntryStart(b, int64(number), 9), "e"), last)
}

func read(chunks ...[]byte) (*notes, error) {
	var s SequenceReader
	n := &notes{}
	for _, c := range chunks {
		if err := s.Add(c, n); err != nil {
			return nil, err
		}
	}
	return n, s.CheckDone()
}

func seal(body []byte) []byte {
	return binary.BigEndian.AppendUint32(slices.Clone(body), crc32.Checksum(body, castagnoli))
}

func TestARowIsReadAsItWasWritten(t *testing.T) {
	first, last := write(head, 0, false), write(head, 1, true)
	got, err := read(first, last)
	want := []string{"unknown u", "deleted d 0", "entry e 0 9", "deleted d 1", "entry e 1 9"}
	if err != nil || got.head != head || !slices.Equal(got.all, want) || IsLast(first) || !IsLast(last) {
		t.Fatalf("%+v, %v", got, err)
	}
}

func TestWhatIsNoCompleteRowIsRefused(t *testing.T) {
	first, last := write(head, 0, false), write(head, 1, true)
	other, short := head, head
	other.TableHash, short.TotalEntries = 8, 1
	changed := func(at int, to byte) []byte {
		body := slices.Clone(first[:len(first)-checksumSize])
		body[at] = to
		return seal(body)
	}
	for name, tc := range map[string]struct {
		chunks [][]byte
		want   error
	}{
		"no last chunk":    {[][]byte{first}, ErrIncomplete},
		"no first chunk":   {[][]byte{last}, ErrIncomplete},
		"after the last":   {[][]byte{first, last, write(head, 2, true)}, ErrIncomplete},
		"of another row":   {[][]byte{first, write(other, 1, true)}, ErrIncomplete},
		"too few entries":  {[][]byte{write(head, 0, true)}, ErrIncomplete},
		"too many entries": {[][]byte{write(short, 0, false), write(short, 1, true)}, ErrIncomplete},
		"another format":   {[][]byte{changed(0, 3)}, ErrNewer},
		"another kind":     {[][]byte{changed(1, 5)}, ErrNewer},
		"another flag":     {[][]byte{changed(flagsIndex, 8)}, ErrNewer},
		"a wrong checksum": {[][]byte{first[1:]}, ErrBroken},
		"only a format":    {[][]byte{seal(first[:1])}, ErrBroken},
		"bytes behind":     {[][]byte{seal(first)}, ErrBroken},
		"too large":        {[][]byte{seal(make([]byte, MaxBytes))}, ErrBroken},
	} {
		if _, err := read(tc.chunks...); !errors.Is(err, tc.want) {
			t.Errorf("%s: %v, want %v", name, err, tc.want)
		}
	}
}

func FuzzAdd(f *testing.F) {
	c := write(Head{Kind: Topics, TotalEntries: 1, TotalDeletions: 1}, 0, true)
	f.Add(c[:len(c)-checksumSize])
	f.Fuzz(func(t *testing.T, body []byte) {
		got, err := read(seal(body))
		if err != nil {
			return
		}
		want := got.head.TotalEntries + got.head.TotalDeletions
		if got.head.HasUnknownFields(0) {
			want++
		}
		if len(got.all) != want {
			t.Fatalf("%+v is taken as complete", got)
		}
	})
}
