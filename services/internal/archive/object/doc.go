// Package object writes and reads the bytes of an archive's objects. FORMAT.md describes them.
//
// Each object begins with a line that repeats its name, and the name has its checksum. So an object that was changed,
// shortened or renamed is refused. No parser allocates for a length that it has not checked.
//
// A [Packer] turns a stretch of the log into packs and an index, one part of 32 MiB at a time. It holds that part, one
// pack and a list of the part's records, which is at most 100 MiB together, and about 100 bytes for each of the pack's
// blocks. A larger record is a part of its own, and takes 2.1 times its size. The index grows by about 30 bytes for
// each block. [Part.Unpack] holds one part and one pack.
//
// What this package does not do: it has no clock and makes no request.
package object
