package entry

import "github.com/cespare/xxhash/v2"

// HashPacked is the hash of bytes as AppendPacked makes them: XXH64 with seed 0.
func HashPacked(b []byte) uint64 { return xxhash.Sum64(b) }
