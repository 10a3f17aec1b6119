package object

import (
	"bytes"
	"compress/gzip"
	"io"
	"maps"
	"slices"

	"github.com/tandemlog/tandem/services/internal/packed"
)

// maxPoint bounds the content of a point after decompression.
const maxPoint = 1 << 30

// The further entries of [Point.Tables]. Version 0.5.0 writes neither of them, and ignores both.
const (
	// ProgressTable says what the consumer groups have finished beyond their offsets. It may be missing.
	ProgressTable = "progress"
	notesTable    = "notes"
)

// Notes are what a point says about its master. They are zero in a point of version 0.5.0.
type Notes struct {
	// OffsetsTime is a time before the consumer offsets were read.
	OffsetsTime int64
	// Keep is the default retention of topics, in milliseconds.
	Keep int64
	// Previous is the time of the point before this one, or 0.
	Previous int64
}

// Point is what a restored folder needs besides the log. Its range and its time are in its name.
type Point struct {
	Notes Notes
	// FileSize is the size of the log's files.
	FileSize int64
	// Starts has the queues that had messages before the point's first offset.
	Starts []Start
	// Tables has the files that config sync exports, by their names: topics.json, subscriptionGroup.json,
	// consumerOffset.json and delayOffset.json. A restore needs all four.
	Tables map[string][]byte
	// Accounts is the rights document as it is exported. It is empty if there are no accounts.
	Accounts []byte
}

// Start is the queue offset of the first message that a queue has, or will get, from a log's first offset on.
type Start struct {
	Topic  string `json:"topic"`
	Queue  int32  `json:"queue"`
	Offset int64  `json:"offset"`
}

// Encode returns the body of a point. Equal points have equal bodies.
func (p Point) Encode() []byte {
	if n := p.Notes; n != (Notes{}) {
		tables := map[string][]byte{notesTable: AppendNumbers(nil, n.OffsetsTime, n.Keep, n.Previous)}
		maps.Copy(tables, p.Tables)
		p.Tables = tables
	}
	b := AppendNumbers(nil, p.FileSize, int64(len(p.Starts)))
	for _, s := range p.Starts {
		b = AppendNumbers(appendBytes(b, s.Topic), int64(s.Queue), s.Offset)
	}
	b = AppendNumbers(appendBytes(b, p.Accounts), int64(len(p.Tables)))
	var body bytes.Buffer
	// The level is valid, and a buffer takes every write.
	w, _ := gzip.NewWriterLevel(&body, gzip.BestSpeed)
	_, _ = w.Write(b)
	for _, name := range slices.Sorted(maps.Keys(p.Tables)) {
		_, _ = w.Write(AppendNumbers(appendBytes(nil, name), int64(len(p.Tables[name]))))
		_, _ = w.Write(p.Tables[name])
	}
	_ = w.Close()
	return body.Bytes()
}

// ParsePoint is the inverse of [Point.Encode].
func ParsePoint(body []byte) (Point, error) {
	z, err := gzip.NewReader(bytes.NewReader(body))
	if err == nil {
		body, err = io.ReadAll(io.LimitReader(z, maxPoint))
	}
	if err != nil {
		return Point{}, ErrDamaged.Wrap(err)
	}
	r := packed.NewReader(body, false)
	p := Point{FileSize: number(r), Tables: map[string][]byte{}}
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		p.Starts = append(p.Starts, Start{string(takeBytes(r)), int32(signed(r)), number(r)})
	}
	if accounts := takeBytes(r); len(accounts) > 0 {
		p.Accounts = accounts
	}
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		name := string(takeBytes(r))
		p.Tables[name] = takeBytes(r)
	}
	if data, has := p.Tables[notesTable]; has { // A later release may add numbers.
		notes := packed.NewReader(data, false)
		if p.Notes = (Notes{number(notes), number(notes), number(notes)}); notes.Err() != nil {
			r.Fail(notes.Err())
		}
		delete(p.Tables, notesTable)
	}
	if p.FileSize < 1 || p.FileSize > 1<<40 {
		r.Failf("no log has files of %d bytes", p.FileSize)
	}
	return p, finish(r)
}
