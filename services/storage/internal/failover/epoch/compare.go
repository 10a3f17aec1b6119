package epoch

import "github.com/tandemlog/tandem/pkg/errdefs"

// ErrBadSums says that a peer's checksums do not cover what was asked.
var ErrBadSums = errdefs.New(errdefs.Aborted, "BAD_CHECKSUMS", "the peer's checksums do not cover what was asked")

// These sizes, in bytes, control a comparison.
const (
	compareRound    = 256 << 20 // One call sums at most this much, so that it ends within its deadline.
	compareBlock    = 1 << 20
	compareParts    = 64
	minCompareBlock = 4 << 10
)

// LogComparison finds the first byte at which two logs differ, from checksums of blocks alone. It is a step machine:
// ask both sides for what NextRange names, give the answers to CompareSums, until NextRange has no more.
//
//	[from ........................................ to)      rounds of 256 MiB, blocks of 1 MiB
//	              equal | differs | not looked at
//	                    [.. 1 MiB ..)                       blocks of 16 KiB
//	                       [. 16 .)                         of 4 KiB
//	                         [ 4 )                          halves, down to the byte
type LogComparison struct {
	equalUpTo, to   int64 // The logs are equal below equalUpTo. A difference, if found, lies below to.
	blockSize       int64
	foundDifference bool
}

// NewLogComparison compares [from, to).
func NewLogComparison(from, to int64) *LogComparison {
	return &LogComparison{equalUpTo: from, to: max(from, to), blockSize: compareBlock}
}

// NextRange returns the range to sum and the length of a block; more is false when EqualUpTo is final.
func (c *LogComparison) NextRange() (from, to, blockSize int64, more bool) {
	if c.equalUpTo >= c.to || c.foundDifference && c.to-c.equalUpTo == 1 {
		return 0, 0, 0, false
	}
	if c.foundDifference && c.blockSize < minCompareBlock {
		return c.equalUpTo, c.equalUpTo + (c.to-c.equalUpTo)/2, minCompareBlock, true
	}
	return c.equalUpTo, min(c.to, c.equalUpTo+compareRound), c.blockSize, true
}

// CompareSums takes both sides' checksums of the range that NextRange has named. The peer's checksums end at theirsTo.
func (c *LogComparison) CompareSums(mine, theirs []uint32, theirsTo int64) error {
	from, to, blockSize, more := c.NextRange()
	n := int64(0)
	if more {
		n = (to - from + blockSize - 1) / blockSize
	}
	if !more || theirsTo != to || int64(len(theirs)) != n || int64(len(mine)) != n {
		return ErrBadSums.With("from", from).With("to", to).With("peer_to", theirsTo).With("sums", len(theirs))
	}
	for i := range mine {
		if mine[i] == theirs[i] {
			continue
		}
		c.equalUpTo = from + int64(i)*blockSize
		c.to = min(to, c.equalUpTo+blockSize)
		c.foundDifference = true
		c.blockSize = blockSize / compareParts
		if blockSize > minCompareBlock {
			c.blockSize = max(c.blockSize, minCompareBlock)
		}
		return nil
	}
	c.equalUpTo = to
	return nil
}

// EqualUpTo returns the offset below which both logs have the same bytes.
func (c *LogComparison) EqualUpTo() int64 { return c.equalUpTo }
