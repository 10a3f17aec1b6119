package frame

import "encoding/binary"

// cursor reads from the front of a header; short says that it ended early.
type cursor struct {
	rest  []byte
	short bool
}

func (c *cursor) bytes(n int) []byte {
	if n < 0 || n > len(c.rest) {
		c.short = true
		return nil
	}
	b := c.rest[:n]
	c.rest = c.rest[n:]
	return b
}

func (c *cursor) i32() int32 {
	b := c.bytes(4)
	if b == nil {
		return 0
	}
	return int32(binary.BigEndian.Uint32(b))
}

func (c *cursor) i16() int32 {
	b := c.bytes(2)
	if b == nil {
		return 0
	}
	return int32(int16(binary.BigEndian.Uint16(b)))
}

func (p *Parser) parseBinary(header []byte, c *Command) error {
	in := &cursor{rest: header}
	*c = Command{Encoding: Binary, Code: in.i16()}
	if b := in.bytes(1); b != nil {
		c.Language = Language(b[0])
	}
	c.Version, c.Opaque, c.Flag = in.i16(), in.i32(), in.i32()
	c.Remark = string(in.bytes(int(in.i32())))
	fields := cursor{rest: in.bytes(int(in.i32()))}
	if in.short || len(in.rest) > 0 {
		return ErrHeader.With("length", len(header)).With("behind", len(in.rest))
	}
	for len(fields.rest) > 0 {
		p.add(fields.bytes(int(fields.i16())))
		p.add(fields.bytes(int(fields.i32())))
		if fields.short {
			return ErrHeader.WithMsg("an extension field is not complete")
		}
	}
	return nil
}

func appendBinary(b []byte, c *Command) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(c.Code))
	b = append(b, byte(c.Language))
	b = binary.BigEndian.AppendUint16(b, uint16(c.Version))
	b = binary.BigEndian.AppendUint32(b, uint32(c.Opaque))
	b = binary.BigEndian.AppendUint32(b, uint32(c.Flag))
	b = appendText32(b, c.Remark)
	at := len(b)
	b = append(b, 0, 0, 0, 0)
	for _, f := range c.SortedFields(make([]Field, 0, usualFields)) {
		b = appendText32(appendText16(b, f.Name), f.Value)
	}
	binary.BigEndian.PutUint32(b[at:], uint32(len(b)-at-4))
	return b
}

func appendText16(b []byte, s string) []byte {
	b = binary.BigEndian.AppendUint16(b, uint16(len(s)))
	return append(b, s...)
}

func appendText32(b []byte, s string) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(len(s)))
	return append(b, s...)
}
