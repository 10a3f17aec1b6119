package mappedfile

const (
	// zerosAhead is how many zeros are written ahead of a log at a time, in bytes.
	zerosAhead = 512 << 10
	// SmallSync is the largest sync that gets zeros ahead of it, in bytes. A larger one gains less than they cost.
	SmallSync = zerosAhead / 4
)

var zeroBytes [zerosAhead]byte

// Zeros keeps zeros just ahead of the end of a log whose writers wait for each sync. A sync of blocks that were never
// written must also change the file system's tables, which takes further writes. The next sync does that for all the
// zeros at once, and the following ones only overwrite. The zero value is ready.
type Zeros struct {
	from, to int64 // These are the offsets of the last zeros.
}

// KeepAhead writes zeros from the log's end on, which lies in f, once that end has left the last zeros. unsynced is how
// many bytes before the end are not durable yet. The log works without the zeros, unless the disk has failed.
func (z *Zeros) KeepAhead(f *File, end, unsynced int64) error {
	if z.from <= end && end < z.to || unsynced > SmallSync || !f.InPlace() {
		return nil
	}
	z.from, z.to = end, min(end+zerosAhead, f.End())
	_, err := f.WriteAt(zeroBytes[:z.to-end], end-f.Start())
	return err
}
