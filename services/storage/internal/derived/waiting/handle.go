package waiting

import (
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"
)

const handleSize = 28

// Handle returns the text by which a client names the message: a transaction id, or a recall handle.
func (e Entry) Handle() string {
	b := make([]byte, 0, handleSize)
	for _, n := range [...]uint64{uint64(e.pack()), e.Key, uint64(e.Due)} {
		b = binary.BigEndian.AppendUint64(b, n)
	}
	return hex.EncodeToString(binary.BigEndian.AppendUint32(b, crc32.ChecksumIEEE(b)))
}

// ParseHandle returns Ref, Key and Due of a handle for that queue.
func ParseHandle(q Queue, text string) (Entry, bool) {
	b, err := hex.DecodeString(text)
	if err != nil || len(b) != handleSize {
		return Entry{}, false
	}
	e := Entry{
		Ref: Ref{q, int64(binary.BigEndian.Uint64(b) & maxQueueOffset)},
		Key: binary.BigEndian.Uint64(b[8:]), Due: int64(binary.BigEndian.Uint64(b[16:])),
	}
	return e, e.Handle() == text
}
