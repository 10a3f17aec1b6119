package ieeecrc

import (
	"hash/crc32"
	"math/rand/v2"
	"testing"
)

func TestSumsAgreeWithTheStandardLibrary(t *testing.T) {
	data := make([]byte, 5000)
	_, _ = rand.NewChaCha8([32]byte{1}).Read(data)
	defer func(was bool) { needsShortPieces = was }(needsShortPieces)
	for _, needsShortPieces = range []bool{false, true} {
		for at := range len(data) + 1 {
			if got, want := Update(Sum(data[:at]), data[at:]), crc32.ChecksumIEEE(data); got != want {
				t.Fatalf("short pieces %t, split at %d: the sum is %08x, want %08x", needsShortPieces, at, got, want)
			}
		}
	}
}
