package frame

import (
	"bufio"
	"encoding/binary"
	"io"
)

// Sizes, bytes.
const (
	// binaryStart is what a binary header has before its remark: code, language, version, number and flag.
	binaryStart = 13
	// maxOutline bounds what is kept of a JSON header, and maxOutlineText of each of its strings.
	maxOutline     = 4 << 10
	maxOutlineText = 32
)

// Skim passes over the whole frame at the front of in, whose prefix is p, and returns its header without remark and
// fields. That is enough to refuse a request, and takes the same memory whatever the size of the frame.
func Skim(in *bufio.Reader, p Prefix) (*Command, error) {
	if _, err := in.Discard(PrefixSize); err != nil {
		return nil, err
	}
	shorten := outlineJSON
	if p.Encoding == Binary {
		shorten = outlineBinary
	}
	header, err := shorten(in, p.Header)
	if err != nil {
		return nil, err
	}
	c, err := Parse(p.Encoding, header)
	if err != nil {
		return nil, err
	}
	c.Remark = ""
	_, err = in.Discard(p.Body)
	return c, err
}

// outlineBinary reads a binary header, and returns it with an empty remark and no fields.
func outlineBinary(in *bufio.Reader, size int) ([]byte, error) {
	start := make([]byte, min(size, binaryStart))
	if _, err := io.ReadFull(in, start); err != nil {
		return nil, err
	}
	_, err := in.Discard(size - len(start))
	return binary.BigEndian.AppendUint64(start, 0), err
}

// outlineJSON reads a JSON header, and returns it with empty inner objects. Of a string it keeps the first plain
// characters, which is all that the name of a property or of a language has.
func outlineJSON(in *bufio.Reader, size int) ([]byte, error) {
	var outline []byte
	depth, text, inText, escaped := 0, 0, false, false
	for range size {
		b, err := in.ReadByte()
		if err != nil {
			return nil, err
		}
		keep := depth <= 1
		switch {
		case inText && (escaped || b != '"'):
			escaped = !escaped && b == '\\'
			text++
			keep = keep && text <= maxOutlineText && b >= ' ' && b <= '~' && b != '\\' && b != '"'
		case b == '"':
			inText, text = !inText, 0
		case b == '{' || b == '[':
			depth++
		case b == '}' || b == ']':
			depth--
			keep = depth <= 1
		}
		if keep {
			if outline = append(outline, b); len(outline) > maxOutline {
				return nil, ErrHeader.WithMsg("a header has more than %d bytes outside its fields", maxOutline)
			}
		}
	}
	return outline, nil
}
