package frame

import (
	"encoding/binary"
	"math/bits"
	"strings"
	"unicode/utf8"
)

// Clients write their JSON headers in a small part of the dialect: without blanks, and with only strings, integers and
// booleans as values. This file reads that part in one pass. It gives up at anything else, so that parseJSON alone
// knows the rare forms and words the errors.
//
// Each function takes the text that is still unread, and returns what it leaves of that text, or nil if it gives up.

// parseCompact reports whether it has read the header. If so, parseJSON would give the same result.
func (p *Parser) parseCompact(in []byte, c *Command) bool {
	*c = Command{Encoding: JSON, Language: Other}
	hasCode := false
	for before := byte('{'); startsWith(in, before); before = ',' {
		var key, text []byte
		key, in = plainString(in[1:])
		in = after(in, ':')
		switch string(key) {
		case "code":
			hasCode = true
			c.Code, in = compactInt32(in)
		case "flag":
			c.Flag, in = compactInt32(in)
		case "opaque":
			c.Opaque, in = compactInt32(in)
		case "version":
			c.Version, in = compactInt32(in)
		case "language":
			text, in = plainString(in)
			c.Language = languageOf(string(text))
		case "remark":
			text, in = plainString(in)
			c.Remark = string(text)
		case "extFields":
			in = p.compactFields(in)
		default:
			_, in = plainString(in)
		}
	}
	return hasCode && (string(in) == "}" || string(in) == "}\n")
}

func (p *Parser) compactFields(in []byte) []byte {
	if !startsWith(in, '{') {
		return nil
	}
	text, ends := p.text[:0], p.ends[:0]
	for before := byte('{'); startsWith(in, before); before = ',' {
		text, in = appendCompactString(text, in[1:])
		endOfName := len(text)
		if in = after(in, ':'); startsWith(in, '"') {
			text, in = appendCompactString(text, in)
		} else {
			text, in = appendUnquoted(text, in)
		}
		ends = append(ends, endOfName, len(text))
	}
	p.text, p.ends = text, ends
	return after(in, '}')
}

func startsWith(in []byte, c byte) bool { return len(in) > 0 && in[0] == c }

// after reads the byte c.
func after(in []byte, c byte) []byte {
	if !startsWith(in, c) {
		return nil
	}
	return in[1:]
}

// plainString reads a string whose bytes are all plain.
func plainString(in []byte) (text, rest []byte) {
	in = after(in, '"')
	n := plainLength(in)
	return in[:n], after(in[n:], '"')
}

// plainLength counts the leading bytes that stand for themselves in a JSON string: printable ASCII other than the
// quote and the backslash.
func plainLength(in []byte) (n int) {
	const each = 0x0101010101010101
	for ; n+8 <= len(in); n += 8 {
		// The terms set the high bit of a byte that is below a blank, above a tilde, a quote or a backslash. A carry
		// can only mark bytes behind the first such byte.
		w := binary.LittleEndian.Uint64(in[n:])
		special := (w - each*' ') | (w + each) | ((w ^ each*'"') - each) | ((w ^ each*'\\') - each)
		if special &= each * 0x80; special != 0 {
			return n + bits.TrailingZeros64(special)/8
		}
	}
	for n < len(in) && in[n] >= ' ' && in[n] <= '~' && in[n] != '"' && in[n] != '\\' {
		n++
	}
	return n
}

// appendCompactString reads a string, and appends it with its escapes resolved.
func appendCompactString(text, in []byte) (_, rest []byte) {
	in = after(in, '"')
	if len(in) > 1 && in[1] == '"' && in[0] >= 'a' && in[0] <= 'z' { // as are all names in a send
		return append(text, in[0]), in[2:]
	}
	for {
		n := plainLength(in)
		text, in = append(text, in[:n]...), in[n:]
		switch {
		case startsWith(in, '"'):
			return text, in[1:]
		case len(in) >= 6 && string(in[:5]) == `\u000` && isDigit(in[5]): // the separators of a message's properties
			text, in = append(text, in[5]-'0'), in[6:]
		case len(in) >= 2 && in[0] == '\\':
			i := strings.IndexByte(`"\/nrt`, in[1])
			if i < 0 {
				return text, nil
			}
			text, in = append(text, "\"\\/\n\r\t"[i]), in[2:]
		default:
			_, size := utf8.DecodeRune(in)
			if size < 2 { // the end of the text, a control character, or no UTF-8
				return text, nil
			}
			text, in = append(text, in[:size]...), in[size:]
		}
	}
}

// appendUnquoted reads an integer or a boolean, and appends it as it stands.
func appendUnquoted(text, in []byte) (_, rest []byte) {
	for _, word := range [...]string{"true", "false"} {
		if len(in) >= len(word) && string(in[:len(word)]) == word {
			return append(text, word...), in[len(word):]
		}
	}
	_, rest = compactInteger(in)
	return append(text, in[:len(in)-len(rest)]...), rest
}

func compactInt32(in []byte) (_ int32, rest []byte) {
	n, rest := compactInteger(in)
	if n != int64(int32(n)) {
		return 0, nil
	}
	return int32(n), rest
}

func compactInteger(in []byte) (n int64, rest []byte) {
	const maxDigits = 18 // which cannot overflow
	sign, digits := int64(1), 0
	if startsWith(in, '-') {
		sign, in = -1, in[1:]
	}
	for ; digits < len(in) && isDigit(in[digits]); digits++ {
		n = 10*n + int64(in[digits]-'0')
	}
	if digits == 0 || digits > maxDigits || digits > 1 && in[0] == '0' {
		return 0, nil
	}
	return sign * n, in[digits:]
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }
