// Package queuefile keeps the files of many queues: rows of sparse files of one length, written and read by pwrite and
// pread through a bounded number of descriptors. It knows bytes, not units.
//
//	Row   [ 00..0 | 00..100 | 00..200 ]   contiguous; the next file is made when its first byte comes
//	       ^ Lo                        ^ Hi
//	Pool  the most recently used files stay open, at most a limit of them besides those in use
//
// A file is made at its full length. Truncation writes zeros over what is not zero and never shortens a file, so that holes stay holes and
// every length stays right.
//
// A shelved row has no files on the disk. An entry of package shelf is read in their place, and the first change of
// the row makes them again.
//
// Open files are shared. ReadAt may be called at any time by anybody; all other methods of a Row belong to its writer.
// A read and a write of the same bytes take turns.
//
// What this package does not do: it decides nothing about what is in the files, and syncs only when asked to.
package queuefile
