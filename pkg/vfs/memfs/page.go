package memfs

import (
	"cmp"
	"math/bits"
	"slices"
)

const pageSize = 4096

type page [pageSize]byte

var zeros page

func pagesFor(size int64) int { return int((size + pageSize - 1) / pageSize) }

// same compares two pages, nil being zeros.
func same(a, b *page) bool { return a == b || *cmp.Or(a, &zeros) == *cmp.Or(b, &zeros) }

// snapshot copies a page, nil being zeros.
func snapshot(src *page) *page {
	dst := new(page)
	if src == nil {
		return dst
	}
	*dst = *src
	return dst
}

// bitset grows as bits are set.
type bitset []uint64

func (b bitset) has(i int) bool { return i>>6 < len(b) && b[i>>6]&(1<<(i&63)) != 0 }

func (b *bitset) set(i int) {
	if need := i>>6 + 1; need > len(*b) {
		*b = append(*b, make([]uint64, need-len(*b))...)
	}
	(*b)[i>>6] |= 1 << (i & 63)
}

func (b bitset) unset(i int) {
	if i>>6 < len(b) {
		b[i>>6] &^= 1 << (i & 63)
	}
}

func (b bitset) count() int {
	n := 0
	for _, w := range b {
		n += bits.OnesCount64(w)
	}
	return n
}

// truncate clears all bits from i on.
func (b *bitset) truncate(i int) {
	if i>>6 < len(*b) {
		(*b)[i>>6] &= 1<<(i&63) - 1
		*b = (*b)[:i>>6+1]
	}
}

func (b bitset) clone() bitset { return slices.Clone(b) }
