package queuefile

import (
	"errors"
	"fmt"
	"io"

	"github.com/tandemlog/tandem/pkg/vfs"
)

const zeroStep = 4096 // bytes

// firstNonZeroBlock returns the first position in [from, size) in a block with data, or size. It reads no holes.
func firstNonZeroBlock(f vfs.File, from, size int64) (int64, error) {
	var b, zeros [zeroStep]byte
	fd, holes := f.Fd()
	for from < size {
		if holes {
			at, more := nextDataOffset(fd, from)
			if !more || at >= size {
				return size, nil
			}
			from = at
		}
		n := min(zeroStep-from%zeroStep, size-from)
		m, err := f.ReadAt(b[:n], from)
		if err != nil && !errors.Is(err, io.EOF) {
			return from, fmt.Errorf("read queue file: %w", err)
		}
		clear(b[m:])
		if b != zeros {
			return from, nil
		}
		from += n
	}
	return size, nil
}

// zeroFrom makes [from, size) of f zeros. It writes only where something else is, so that holes stay holes, and reports
// whether it wrote.
func zeroFrom(f vfs.File, from, size int64) (changed bool, err error) {
	var zeros [zeroStep]byte
	for {
		if from, err = firstNonZeroBlock(f, from, size); err != nil || from >= size {
			return changed, err
		}
		n := min(zeroStep-from%zeroStep, size-from)
		if _, err := f.WriteAt(zeros[:n], from); err != nil {
			return changed, fmt.Errorf("zero queue file: %w", err)
		}
		changed = true
		from += n
	}
}
