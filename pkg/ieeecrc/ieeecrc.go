package ieeecrc

import (
	"github.com/klauspost/crc32"
	"golang.org/x/sys/cpu"
)

// shortPiece is the longest multiple of the library's step for which it does not consider AVX-512, bytes.
const shortPiece = 1024 - 64

// worthAVX512 is the length from which the AVX-512 code makes up for its change of the instruction set, bytes.
const worthAVX512 = 4 << 10

var needsShortPieces = cpu.X86.HasAVX512F && !cpu.X86.HasAVX512VPCLMULQDQ

// Sum returns the checksum of data.
func Sum(data []byte) uint32 { return Update(0, data) }

// Update returns the checksum of the bytes whose checksum is sum, followed by data.
func Update(sum uint32, data []byte) uint32 {
	for (needsShortPieces || cpu.X86.HasAVX512F && len(data) < worthAVX512) && len(data) > shortPiece {
		sum, data = crc32.Update(sum, crc32.IEEETable, data[:shortPiece]), data[shortPiece:]
	}
	return crc32.Update(sum, crc32.IEEETable, data)
}
