package record

import (
	"encoding/binary"
	"net/netip"
)

// OffsetMessageID returns the id that leads to a record: upper-case hex of the store's address (4 or 16 bytes), its port
// and the record's log offset; 32 or 56 characters (RocketMQ: MessageDecoder#createMessageId).
func OffsetMessageID(host netip.AddrPort, offset int64) string {
	var room [56]byte
	return string(AppendOffsetMessageID(room[:0], host, offset))
}

// AppendOffsetMessageID appends the text of OffsetMessageID.
func AppendOffsetMessageID(dst []byte, host netip.AddrPort, offset int64) []byte {
	var b [28]byte
	v6 := isV6(host)
	n := putHost(b[:], 0, host.Addr(), int32(host.Port()), v6)
	binary.BigEndian.PutUint64(b[n:], uint64(offset))
	n += 8
	const digits = "0123456789ABCDEF"
	var out [2 * len(b)]byte
	for i, c := range b[:n] {
		out[2*i], out[2*i+1] = digits[c>>4], digits[c&15]
	}
	return append(dst, out[:2*n]...)
}
