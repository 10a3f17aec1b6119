package check

import (
	"context"
	"fmt"
)

// Log is the bytes of a log in files of one size.
type Log interface {
	FileSize() int64
	// ReadAt fills p with the bytes from offset on, which lie inside one file.
	ReadAt(ctx context.Context, p []byte, offset int64) error
}

// readBuffer reads a log in chunks. The bytes that it returns are valid until the next call.
type readBuffer struct {
	log       Log
	endOffset int64 // nothing after it is read
	readAhead int64 // read at least this much, bytes
	buf       []byte
	bufStart  int64
}

// fileEnd returns where the file that holds offset ends.
func fileEnd(log Log, offset int64) int64 {
	size := log.FileSize()
	return offset - offset%size + size
}

// remainingInFile returns how many bytes there are from offset to the end of its file and of the log.
func (w *readBuffer) remainingInFile(offset int64) int64 {
	return min(fileEnd(w.log, offset), w.endOffset) - offset
}

// peek returns the n bytes from offset on, fewer at the end of the file or of the log.
func (w *readBuffer) peek(ctx context.Context, offset, n int64) ([]byte, error) {
	room := w.remainingInFile(offset)
	if n = min(n, room); n <= 0 {
		return nil, nil
	}
	if offset >= w.bufStart && offset+n <= w.bufStart+int64(len(w.buf)) {
		return w.buf[offset-w.bufStart:][:n], nil
	}
	size := min(max(n, w.readAhead), room)
	if int64(cap(w.buf)) < size {
		w.buf = make([]byte, 0, size)
	}
	w.bufStart, w.buf = offset, w.buf[:size]
	if err := w.log.ReadAt(ctx, w.buf, offset); err != nil {
		w.buf = w.buf[:0]
		return nil, fmt.Errorf("read log at %d: %w", offset, err)
	}
	return w.buf[:n], nil
}
