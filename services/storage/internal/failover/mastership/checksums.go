package mastership

import (
	"context"
	"fmt"
	"hash/crc32"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/failover/epoch"
)

// These constants bound a request for checksums. Sizes are in bytes.
const (
	minBlockSize = 4 << 10
	maxBlockSize = 64 << 20
	maxChecksums = 1 << 16
	maxViewSize  = 1 << 20
	tailSize     = 64 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// ErrRange is a range that the log does not have.
var ErrRange = errdefs.New(errdefs.OutOfRange, "RANGE_OUTSIDE_LOG", "the range is not inside the log")

// LogReader reads the commit log. View returns bytes of one file from offset; release is called exactly once.
type LogReader interface {
	FirstOffset() int64
	End() int64
	View(offset int64, limit int) (b []byte, release func(), err error)
}

// Checksummer computes checksums of a log, to compare it with a peer's log.
type Checksummer struct{ log LogReader }

// NewChecksummer returns the Checksummer of a log.
func NewChecksummer(log LogReader) Checksummer { return Checksummer{log} }

// SumBlocks returns the CRC-32C of each block of [from, to), at most 65,536 of them, and how far they go.
func (s Checksummer) SumBlocks(ctx context.Context, from, to, blockSize int64) ([]uint32, int64, error) {
	if blockSize < minBlockSize || blockSize > maxBlockSize {
		return nil, 0, errdefs.Invalid("stretch_size", "%d is not within %d and %d", blockSize, minBlockSize, maxBlockSize)
	}
	if first, end := s.log.FirstOffset(), s.log.End(); from < first || to > end || from > to {
		return nil, 0, ErrRange.With("from", from).With("to", to).With("first", first).With("end", end)
	}
	to = min(to, from+maxChecksums*blockSize)
	sums := make([]uint32, 0, (to-from+blockSize-1)/blockSize)
	for at := from; at < to; {
		next := min(to, at+blockSize)
		sum, err := s.sum(ctx, at, next)
		if err != nil {
			return nil, 0, err
		}
		sums, at = append(sums, sum), next
	}
	return sums, to, nil
}

// sum returns the CRC-32C of [from, to).
func (s Checksummer) sum(ctx context.Context, from, to int64) (uint32, error) {
	sum := uint32(0)
	for from < to {
		if ctx.Err() != nil {
			return 0, context.Cause(ctx)
		}
		b, release, err := s.log.View(from, int(min(to-from, maxViewSize)))
		if err != nil {
			return 0, fmt.Errorf("sum log: %w", err)
		}
		n := len(b)
		sum = crc32.Update(sum, castagnoli, b)
		release()
		if n == 0 {
			return 0, ErrRange.With("from", from).With("to", to).With("end", s.log.End())
		}
		from += int64(n)
	}
	return sum, nil
}

// sumTail returns the checksum of the last block of [first, end), and its size in bytes, for a FollowRequest.
func (s Checksummer) sumTail(ctx context.Context, first, end int64) (sum uint32, size int64, err error) {
	size = min(tailSize, end-first)
	sum, err = s.sum(ctx, end-size, end)
	return sum, size, err
}

// compareTail compares the last block of a slave with the same bytes here.
func (s Checksummer) compareTail(ctx context.Context, r epoch.FollowRequest) (epoch.TailComparison, error) {
	from := r.End - r.TailSize
	if r.TailSize <= 0 || r.TailSize > maxBlockSize || from < s.log.FirstOffset() || r.End > s.log.End() {
		return epoch.TailUnknown, nil
	}
	switch sum, err := s.sum(ctx, from, r.End); {
	case err != nil:
		return epoch.TailUnknown, err
	case sum != r.TailChecksum:
		return epoch.TailDiffers, nil
	}
	return epoch.TailEqual, nil
}

// checksumSource returns a peer's checksums of a range and how far they go.
type checksumSource func(ctx context.Context, from, to, blockSize int64) (sums []uint32, upTo int64, err error)

// findDivergence returns the offset below which [from, to) is the same in both logs.
func (s Checksummer) findDivergence(ctx context.Context, from, to int64, ask checksumSource) (int64, error) {
	c := epoch.NewLogComparison(from, to)
	for {
		from, to, blockSize, more := c.NextRange()
		if !more {
			return c.EqualUpTo(), nil
		}
		mine, _, err := s.SumBlocks(ctx, from, to, blockSize)
		if err != nil {
			return 0, err
		}
		theirs, upTo, err := ask(ctx, from, to, blockSize)
		if err != nil {
			return 0, fmt.Errorf("ask for checksums: %w", err)
		}
		if err := c.CompareSums(mine, theirs, upTo); err != nil {
			return 0, err
		}
	}
}
