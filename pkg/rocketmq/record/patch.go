package record

import (
	"encoding/binary"
	"net/netip"
)

// Patchable reports whether AppendPatched gives the record that Append and Stamp would: the store host has the address
// family of the stored one, the properties have room for added bytes, and no other field is stored in an unusual form.
func Patchable(v *View, storeHost netip.AddrPort, added int) bool {
	hosts := hostFlags(&Draft{BornHost: v.BornHost, StoreHost: storeHost})
	return !v.V2 && v.SysFlag&sysFlagHostV6 == hosts && v.BornPort == int32(v.BornHost.Port()) &&
		len(v.Properties)+PatchedSize(v, added)-int(v.Size) <= MaxProperties
}

// PatchedSize returns the size that AppendPatched gives a record, with so many bytes of added properties.
func PatchedSize(v *View, added int) int {
	kept := trimCRC(v.Properties)
	size := int(v.Size) - len(v.Properties) + len(kept) + added
	if len(kept) > 0 && kept[len(kept)-1] != pairSeparator {
		size++
	}
	return size
}

// AppendPatched appends rec, which v describes, with another store host, without the id of its put, and with added
// properties in place of its `__CRC32#`. The record must be Patchable. rec may lie in the spare capacity of dst; where
// it begins right behind dst, nothing is copied.
func AppendPatched(dst, rec []byte, v *View, storeHost netip.AddrPort, added []byte) []byte {
	at, propertiesAt := len(dst), int(v.Size)-len(v.Properties)
	kept := propertiesAt + len(trimCRC(v.Properties))
	if at+kept <= cap(dst) && &dst[:at+1][at] == &rec[0] {
		dst = dst[:at+kept]
	} else {
		dst = append(dst, rec[:kept]...)
	}
	if kept > propertiesAt && dst[len(dst)-1] != pairSeparator {
		dst = append(dst, pairSeparator)
	}
	dst = append(dst, added...)
	out := dst[at:]
	binary.BigEndian.PutUint32(out, uint32(len(out)))
	binary.BigEndian.PutUint16(out[propertiesAt-2:], uint16(len(out)-propertiesAt))
	hostAt := posBornHost + 16 + hostExtra(v.SysFlag&SysFlagBornHostV6) // behind the born host and the store timestamp
	timesAt := putHost(out, hostAt, storeHost.Addr(), int32(storeHost.Port()), isV6(storeHost))
	binary.BigEndian.PutUint64(out[timesAt+4:], uint64(v.PreparedOffset())) // behind the reconsume times
	return dst
}

// Restamp writes the system flag and both log offsets of v into rec, from which v was decoded. The flag must keep its
// bits for the hosts. A `__CRC32#` property at the end of the record is renewed.
func Restamp(rec []byte, v *View) {
	body := len(rec) - len(v.Properties) - 2 - len(v.Topic) - 1 - v.topicExtra() - len(v.Body)
	binary.BigEndian.PutUint64(rec[posPhysicalOffset:], uint64(v.PhysicalOffset))
	binary.BigEndian.PutUint32(rec[posSysFlag:], uint32(v.SysFlag))
	binary.BigEndian.PutUint64(rec[body-12:], uint64(v.PreparedTransactionOffset)) // the body's length is between
	if endsInCRC(v.Properties) {
		putCRCDigits(rec, recordCRC(rec))
	}
}

// IsCompressed reports whether a record has SysFlagCompressed, without decoding it.
func IsCompressed(rec []byte) bool {
	return len(rec) >= fixedSize && int32(binary.BigEndian.Uint32(rec[posSysFlag:]))&SysFlagCompressed != 0
}
