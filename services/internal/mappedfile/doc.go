// Package mappedfile is an ordered queue of files of one size that together are one long address space.
//
// A file is named after the offset of its first byte, twenty digits, and is as long as every other from the moment it
// appears under its name. RocketMQ has this as MappedFileQueue and MappedFile (DefaultMappedFile).
//
//	offset   0          F          2F         3F
//	         ├──────────┼──────────┼──────────┤
//	dir/     000…0      000…F      000…2F      (F = FileSize)
//	         First()               Last()      Create(3F)
//
// Open checks the folder and changes nothing in it, save for an empty last file, the trace of a broker killed while it made
// one, which it removes. A file of another length, a start that is no multiple of the size and a gap are typed errors that
// name the file or the missing offset; names that are no offsets are left alone and listed by Foreign.
//
// Readers of a file's memory or descriptor take a lease (Acquire, Release). No file is unmapped, removed or truncated under a
// lease: the owner waits for its end, and after a time limit gives up with ErrBusy and leaves the file unchanged.
//
// One owner calls Create, RemoveFrom, Truncate, DropBefore and Close, one at a time; only Create and DropBefore, which work at
// the two ends, may run side by side. Find, First, Last, Files and the leases may be used by anybody at any time.
// Unlink is a DropBefore that leaves the file open for its readers.
//
// Read the memory under Guard, or after Touch. Then a page that the disk cannot read is an error and does not end the
// process. A write to such a page makes it readable again.
//
// Beside live traffic, call Load first. It waits for the disk in a system call, where a page fault would keep one of Go's
// processors, and it reads ahead only where the readers of a file use a quarter of it or more.
//
// The kernel needs 2 MiB of page tables for each GiB that was read through a mapping, and cannot reclaim them. So
// Bytes, BytesFrom, Touch and Load count these tables, for all queues of the process together. Above 6 MiB, the files
// that have gone longest without a further table are mapped anew in the background, which frees their tables. Above
// 8 MiB, a reader that needs a further table waits for that. A file also loses its tables 15 to 30 seconds after its
// last reader. Its addresses, its blanked pages and the page cache with its dirty pages stay as they are, so a reader
// that holds its memory pays only a minor page fault.
// The last two files of a queue, which live traffic reads, lose their tables last, and their readers wait only above
// 10 MiB.
//
// Tables that neighbouring mappings share are not freed. With pages of 4 KiB, files of less than 1 GiB therefore keep
// 4 KiB for each GiB, and files of less than 2 MiB keep all their tables, which is at most 4 KiB for each file.
//
// What this package does not do: it knows no records and no end of data. It syncs only what it created or truncated itself, and what
// SyncRange and Renew are asked for.
package mappedfile
