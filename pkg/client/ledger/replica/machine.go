package replica

import "io"

// Machine is the application's state. It must be empty when it is passed to New. The replica calls one method at a
// time, and never calls Apply or Restore during a Read, so a Machine needs no lock. It must not call the Replica.
type Machine interface {
	// Apply changes the state, and returns the command's result. Its effect and its result may depend only on the state
	// and the command, and not on a clock, on random numbers or on the order of a map. A command that is refused gets a
	// result that says so. For a command of a later release, Apply returns TooOld(). Apply may keep the command's bytes.
	// A panic would end every replica.
	Apply(command []byte) (result []byte)
	// Snapshot writes the whole state, without changing it. The writer is a buffered local file. Commands and
	// linearizable reads wait until Snapshot returns.
	Snapshot(w io.Writer) error
	// Restore replaces the whole state by one that Snapshot has written, here or at another replica. After an error, the
	// replica calls it again with an older snapshot, and Run ends if there is none.
	Restore(r io.Reader) error
}

// IndexedMachine is a Machine that learns where each command stands in the log.
type IndexedMachine interface {
	Machine
	// SetIndex is called before each Apply. An entry can have several commands, so offset is the command's place within
	// its entry, from 0 to 65,535. Both are the same at all replicas, and index<<16 + offset grows with each command.
	SetIndex(index int64, offset int)
}

// FreezingMachine is a Machine that writes its snapshots while commands go on.
type FreezingMachine interface {
	Machine
	// Freeze is called between two commands, which wait for it. It returns a function that writes the state of that
	// moment, as Snapshot would. The replica calls that function once, in another goroutine and beside Apply and Read.
	// It calls neither Freeze nor Restore until the function has returned.
	Freeze() (write func(w io.Writer) error)
}

// tooOld is recognised by its address, so that no user's data can be taken for it.
var tooOld = []byte("too old")

// TooOld returns what Apply must return for a command that only a later release of the application understands. The
// replica then stops with ErrTooOld. If it skipped the command, its state would differ from the others' for ever.
func TooOld() []byte { return tooOld }

func isTooOld(result []byte) bool { return len(result) > 0 && &result[0] == &tooOld[0] }
