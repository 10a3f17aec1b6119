package record

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/tandemlog/tandem/pkg/ieeecrc"
)

const (
	// CRCSize is the size of the `__CRC32#` property at the end of a record, bytes.
	CRCSize = len(crcPrefix) + crcDigits + 1

	crcPrefix = PropertyCRC32 + "\x01"
	crcDigits = 10
	crcMask   = 0x7FFFFFFF
	// directCRC is the record size up to which computing the entire checksum anew is cheaper than correcting it.
	directCRC = 512
)

// BodyCRC returns the checksum of a body as records store it: CRC-32 IEEE, lower 31 bits; 0 for an empty body.
func BodyCRC(body []byte) uint32 { return ieeecrc.Sum(body) & crcMask }

// recordCRC returns the checksum over everything before the record's `__CRC32#` property.
func recordCRC(rec []byte) uint32 { return ieeecrc.Sum(rec[:len(rec)-CRCSize]) & crcMask }

// sums returns the checksums of the body, and of everything before the record's `__CRC32#` property where sealed says that
// there is one. Of a long record the body is read once: crc(ab) = crc(a) shifted by b's length xor crc(b).
func (v *View) sums(rec []byte, sealed bool) (body, record uint32) {
	body = ieeecrc.Sum(v.Body)
	switch at := v.bodyEnd(rec); {
	case !sealed:
	case len(v.Body) <= directCRC:
		record = recordCRC(rec)
	default:
		record = shiftCRC(ieeecrc.Sum(rec[:at-len(v.Body)]), len(v.Body)) ^ body
		record = ieeecrc.Update(record, rec[at:len(rec)-CRCSize]) & crcMask
	}
	return body & crcMask, record
}

// isIntactAroundBody verifies the `__CRC32#` property with the body's stored checksum in place of the body. That
// checksum lacks its highest bit, so both values of the bit are tried.
func (v *View) isIntactAroundBody(rec []byte) bool {
	bodyEnd := v.bodyEnd(rec)
	throughBody := shiftCRC(ieeecrc.Sum(rec[:bodyEnd-len(v.Body)]), len(v.Body)) ^ v.BodyCRC
	rest, stored := rec[bodyEnd:len(rec)-CRCSize], storedCRC(rec)
	sum := ieeecrc.Update(throughBody, rest)
	return sum&crcMask == stored || (sum^shiftCRC(^uint32(crcMask), len(rest)))&crcMask == stored
}

func (v *View) bodyEnd(rec []byte) int {
	return len(rec) - len(v.Properties) - 2 - len(v.Topic) - 1 - v.topicExtra()
}

// reserveCRC writes the property over the record's last bytes. Where Stamp will correct the checksum instead of computing
// it, the checksum of the unstamped record is put in.
func reserveCRC(rec []byte) {
	tail := rec[len(rec)-CRCSize:]
	copy(tail, crcPrefix)
	tail[CRCSize-1] = pairSeparator
	crc := uint32(0)
	if len(rec) > directCRC {
		crc = recordCRC(rec)
	}
	putCRCDigits(rec, crc)
}

// endsInCRC reports whether the last property is a `__CRC32#` of the right shape. It serves records and properties.
func endsInCRC(b []byte) bool {
	if len(b) < CRCSize {
		return false
	}
	tail := b[len(b)-CRCSize:]
	return string(tail[:len(crcPrefix)]) == crcPrefix && tail[CRCSize-1] == pairSeparator
}

// crcDamaged reports whether the last bytes were a `__CRC32#` property once: most of its fixed bytes are in place, but
// not all.
func crcDamaged(props []byte) bool {
	if len(props) < CRCSize || endsInCRC(props) {
		return false
	}
	tail := props[len(props)-CRCSize:]
	same := 0
	for i := range len(crcPrefix) {
		if tail[i] == crcPrefix[i] {
			same++
		}
	}
	if tail[CRCSize-1] == pairSeparator {
		same++
	}
	return same > len(crcPrefix)/2
}

// putCRCDigits writes the decimal digits, least significant first.
func putCRCDigits(rec []byte, crc uint32) {
	d := rec[len(rec)-crcDigits-1 : len(rec)-1]
	for i := range d {
		d[i] = byte('0' + crc%10)
		crc /= 10
	}
}

// storedCRC reads the digits back. Anything that is no digit gives a value that no checksum has.
func storedCRC(rec []byte) uint32 {
	d := rec[len(rec)-crcDigits-1 : len(rec)-1]
	var n uint64
	for i := len(d) - 1; i >= 0; i-- {
		c := d[i] - '0'
		if c > 9 {
			return ^uint32(0)
		}
		n = n*10 + uint64(c)
	}
	if n > crcMask {
		return ^uint32(0)
	}
	return uint32(n)
}

// stampField overwrites the first 8 bytes of field, and continues a raw checksum with the bits that change. A raw
// checksum lacks the inversions at the beginning and the end, which makes it linear: raw(a) xor raw(b) = raw(a xor b).
func stampField(crc uint32, field []byte, value int64) uint32 {
	changed := binary.LittleEndian.Uint64(field)
	binary.BigEndian.PutUint64(field, uint64(value))
	changed ^= binary.LittleEndian.Uint64(field)
	return shiftByWord(shiftByWord(crc^uint32(changed)) ^ uint32(changed>>32))
}

// shiftCRC returns what n zero bytes behind its input make of a raw checksum.
func shiftCRC(crc uint32, n int) uint32 {
	for k := 0; n != 0; k, n = k+1, n>>8 {
		crc = mulCRC(crc, zeroBytes[k][byte(n)])
	}
	return crc
}

// shiftByWord is shiftCRC for 4 bytes.
func shiftByWord(crc uint32) uint32 {
	t := &wordShifts
	return t[0][byte(crc)] ^ t[1][byte(crc>>8)] ^ t[2][byte(crc>>16)] ^ t[3][crc>>24]
}

// wordShifts[k][b] is what 4 zero bytes make of a raw checksum whose byte k is b, and whose other bytes are 0.
var wordShifts = func() (t [4][256]uint32) {
	for k := range t {
		for b := range t[k] {
			crc := uint32(b) << (8 * k)
			for range 32 {
				crc = crc>>1 ^ crc32.IEEE&-(crc&1)
			}
			t[k][b] = crc
		}
	}
	return t
}()

// zeroBytes[k][n] is the factor of n*256^k zero bytes, with its bits reversed as in crc32.IEEE.
var zeroBytes = func() (t [4][256]uint32) {
	const one = uint32(1) << 31
	step := one >> 8 // x^8
	for k := range t {
		factor := one
		for n := range t[k] {
			t[k][n], factor = factor, mulCRC(factor, step)
		}
		step = factor
	}
	return t
}()

// mulCRC multiplies two polynomials modulo the polynomial of crc32.IEEE, bits reversed. Each integer product takes only
// every fourth bit, so that its carries stay in the gaps.
func mulCRC(a, b uint32) uint32 {
	const m0, m1, m2, m3 = 0x1111111111111111, 0x2222222222222222, 0x4444444444444444, 0x8888888888888888
	a0, a1, a2, a3 := uint64(a)&m0, uint64(a)&m1, uint64(a)&m2, uint64(a)&m3
	b0, b1, b2, b3 := uint64(b)&m0, uint64(b)&m1, uint64(b)&m2, uint64(b)&m3
	p := (a0*b0^a1*b3^a2*b2^a3*b1)&m0 | (a0*b1^a1*b0^a2*b3^a3*b2)&m1 |
		(a0*b2^a1*b1^a2*b0^a3*b3)&m2 | (a0*b3^a1*b2^a2*b1^a3*b0)&m3
	return uint32(p>>31) ^ shiftByWord(uint32(p<<1))
}
