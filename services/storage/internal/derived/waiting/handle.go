package waiting

import (
	"encoding/binary"
	"encoding/hex"

	"github.com/tandemlog/tandem/pkg/ieeecrc"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

const (
	handleSize = 28
	// serialFlag says that the third number of a handle is a serial, and not a time.
	serialFlag = 1 << 63
	// answerFlag in that number marks the id with which a check is answered.
	answerFlag = 1 << 62
)

// Ticket is the entry of a waiting record together with what a client needs to name the record.
type Ticket struct {
	Entry
	// Answer marks the ticket of a half record as the one for the answer to a check.
	Answer bool
	serial uint64
}

// TicketOf returns the ticket of a waiting record; false for any other.
func (r Rules) TicketOf(v *record.View) (Ticket, bool) {
	e, waits := r.EntryOf(v)
	return Record{e, v}.Ticket(), waits
}

// Ticket returns the ticket of the record.
func (r Record) Ticket() Ticket {
	if r.Entry.Queue != Halves {
		return Ticket{Entry: r.Entry}
	}
	return Ticket{Entry: r.Entry, serial: serialOf(r.View)}
}

// Handle returns the text by which a client names the message: a transaction id, or a recall handle. The key in it
// leaves the serial out, so that a master of version 0.4.0, which knows no serials, finds the transaction too.
func (t Ticket) Handle() string {
	third := uint64(t.Due)
	if t.serial != 0 {
		third = serialFlag | t.serial
	}
	if t.Answer {
		third |= answerFlag
	}
	b := make([]byte, 0, handleSize)
	for _, n := range [...]uint64{uint64(t.pack()), t.Key ^ t.serial, third} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return hex.EncodeToString(binary.BigEndian.AppendUint32(b, ieeecrc.Sum(b)))
}

// ParseHandle undoes Ticket.Handle for that queue. The entry has only Ref and Key, and Due if it has no serial.
func ParseHandle(q Queue, text string) (Ticket, bool) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != handleSize {
		return Ticket{}, false
	}
	t := Ticket{Entry: Entry{
		Ref: Ref{q, int64(binary.BigEndian.Uint64(b) & maxQueueOffset)}, Key: binary.BigEndian.Uint64(b[8:]),
	}}
	third := binary.BigEndian.Uint64(b[16:])
	if t.Answer = q == Halves && third&answerFlag != 0; t.Answer {
		third &^= answerFlag
	}
	if q == Halves && third&serialFlag != 0 {
		t.serial = third & serialMask
		t.Key ^= t.serial
	} else {
		t.Due = int64(third)
	}
	return t, t.Handle() == text
}
