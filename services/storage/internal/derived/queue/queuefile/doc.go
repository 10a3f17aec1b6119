// Package queuefile has the files of the consume queues, and the format of their units. Each queue is a list of sparse
// files of one length, which are written and read through a bounded number of descriptors.
//
//	FileList  [ 00..0 | 00..100 | 00..200 ]   contiguous; the next file is made when its first byte comes
//	           ^ Lo                        ^ Hi
//	Pool      the most recently used files stay open, at most a limit of them besides those in use
//
// A file is made at its full length. Truncation writes zeros over what is not zero and never shortens a file, so that holes stay holes and
// every length stays right.
//
// A packed queue has no files of its own. Its entry in the [PackedFile] is read in their place, and its first change
// makes them again. ../FORMAT.md has both formats.
//
// Open files are shared. ReadAt may be called at any time by anybody; all other methods of a FileList belong to its
// writer. A read and a write of the same bytes take turns.
//
// What this package does not do: it decides nothing about what is in the files, and syncs only when asked to.
package queuefile
