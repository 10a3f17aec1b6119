// Package ieeecrc computes CRC-32 with the IEEE polynomial, the checksum of RocketMQ's records and DLedger's entries.
// Its sums are the same as the sums of hash/crc32.
//
// The package exists for Skylake and Cascade Lake processors, which lower the clock of a core by up to a quarter after
// an AVX-512 instruction. They cannot use the AVX-512 form of this checksum, but they begin it speculatively:
//
//   - Go 1.26 has that form directly behind a branch, so a message of any size may reach it.
//   - github.com/klauspost/crc32 has it in a function of its own, which only data of 1 KiB or more may reach.
//
// So this package uses the second library, and gives it shorter pieces on those processors.
//
// What this package does not do: it has no other polynomial. hash/crc32 computes Castagnoli's without AVX-512.
package ieeecrc
