package cli

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"

	"github.com/tandemlog/tandem/pkg/textfile"
)

// withoutByteOrderMark returns UTF-8 for a text that begins with a byte order mark, and any other input unchanged.
func withoutByteOrderMark(r io.Reader) io.Reader {
	b := bufio.NewReader(r)
	// A longer look would hold back a short first line that is typed or piped in.
	if first, _ := b.Peek(1); len(first) == 0 || first[0] != 0xEF && first[0] < 0xFE {
		return b
	}
	return textfile.NewReader(b)
}

// lines yields the lines of r that are not empty.
func lines(r io.ReadCloser, failed *error) iter.Seq[[]byte] {
	return func(yield func([]byte) bool) {
		defer func() { _ = r.Close() }() // only read from
		b := bufio.NewReaderSize(withoutByteOrderMark(r), 1<<16)
		for {
			line, err := b.ReadBytes('\n')
			if line = bytes.TrimRight(line, "\r\n"); len(line) > 0 && !yield(line) {
				return
			}
			if err != nil {
				if !errors.Is(err, io.EOF) {
					*failed = fmt.Errorf("read the bodies: %w", err)
				}
				return
			}
		}
	}
}
