package check

import "fmt"

// Kind says what is wrong.
type Kind uint8

// Kinds. The numbers of the first four match the numbers on the wire.
const (
	// BadRecord is a range of the log that does not begin with a valid record.
	BadRecord Kind = iota + 1
	// UnitWrong says that a queue's unit does not describe the record that has its queue offset.
	UnitWrong
	// UnitMissing says that a record has no unit in its queue.
	UnitMissing
	// UnitStray says that a unit points to no record of its queue, and the log has none with its queue offset.
	UnitStray
	// BadFile says that a file is missing, has the wrong length, cannot be read, or contradicts another.
	BadFile
	// TornEnd is the rest of a write that a crash has interrupted, after the last complete record.
	TornEnd
	// SavedRange is a range that was truncated or repaired, and whose old bytes are saved beside the log.
	SavedRange
)

var kindNames = [...]string{"", "record", "unit", "unit", "unit", "file", "end", "kept"}

// String returns the thing that is wrong in one word.
func (k Kind) String() string {
	if int(k) < len(kindNames) {
		return kindNames[k]
	}
	return "unknown"
}

// Finding is one problem or remark that an operator must know. Its offsets are log offsets.
type Finding struct {
	Kind Kind
	// Harmless says that the finding is no damage, and nothing has to be done.
	Harmless bool
	// BeyondLog says that a stray unit points beyond the end of the log.
	BeyondLog bool
	// Offset is where the bad record, or the unit's record, begins. End is where the next valid record begins.
	Offset, End int64
	RecordSize  int64  // the size that a bad record declares, or 0
	FaultyField string // the field at fault; empty where there is none
	Detail      string // describes the actual and the expected value

	Topic       string // is set if the finding is about a unit
	QueueID     int32
	QueueOffset int64

	File string // path below the folder
}

// Location names the unit, the file or the log range of the finding.
func (f Finding) Location() string {
	switch f.Kind {
	case UnitWrong, UnitMissing, UnitStray:
		return fmt.Sprintf("%s/%d unit %d", f.Topic, f.QueueID, f.QueueOffset)
	case BadFile, SavedRange:
		return f.File
	default:
	}
	if f.End > f.Offset {
		return fmt.Sprintf("%d..%d", f.Offset, f.End)
	}
	return fmt.Sprint(f.Offset)
}
