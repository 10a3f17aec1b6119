// Package journal keeps records of changes durable between two writings of a file: an Append returns when its record is
// synced. FORMAT.md has the bytes.
//
// A journal is a sequence of segments, each in its own file. A segment begins with a base, which identifies the content
// that its records follow. So the reader knows where to continue: after the current file, or after its backup.
//
//	file written ──▶ Rotate(base) ──▶ Append, Append, ... ──▶ file written again ──▶ Rotate ──▶ RemoveSegmentsBelow
//
// Open reads all segments. An incomplete record at the end of a segment is the rest of a write that a crash interrupted
// before it was acknowledged: Open skips it (HasTornTail), and leaves the file as it is. An incomplete record with a
// complete one behind it is damage (Damaged).
//
// An Append or Rotate that fails leaves the journal unchanged. If that cannot be ensured, and after a failed sync, the
// error is ErrFault and the journal accepts no more records.
//
// What this package does not do: it does not know what the records say, and is for one goroutine at a time.
package journal
