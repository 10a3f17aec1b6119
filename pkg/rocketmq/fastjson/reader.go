package fastjson

import (
	"bytes"
	"strconv"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Errors of a Reader; both carry the byte offset and the line.
var (
	// ErrSyntax: the text is empty, ends early or is not JSON of this dialect.
	ErrSyntax = errdefs.New(errdefs.InvalidArgument, "BROKEN_JSON", "not a complete JSON text")
	// ErrShape: the text is JSON, but what stands here is not what is known to stand here.
	ErrShape = errdefs.New(errdefs.InvalidArgument, "UNKNOWN_SHAPE", "a value of another shape than the known one")
)

// MaxDepth bounds how deeply objects and arrays may lie in each other.
const MaxDepth = 32

// Reader reads one text from its beginning to its end. After an error it must not be used any more.
type Reader struct {
	data  []byte
	pos   int
	depth int
	key   []byte // of an escaped key
	value []byte // of an escaped string
}

// NewReader reads data, which must not change meanwhile.
func NewReader(data []byte) *Reader { return &Reader{data: data} }

// Syntax returns ErrSyntax at the present offset.
func (r *Reader) Syntax(format string, args ...any) error {
	return r.here(ErrSyntax.WithMsg(format, args...))
}

// Shape returns ErrShape at the present offset.
func (r *Reader) Shape(format string, args ...any) error {
	return r.here(ErrShape.WithMsg(format, args...))
}

func (r *Reader) here(e *errdefs.Error) error {
	line := 1 + bytes.Count(r.data[:min(r.pos, len(r.data))], []byte("\n"))
	return e.With("line", line).With("offset", r.pos)
}

// peek returns the next byte that is no blank, or 0 at the end.
func (r *Reader) peek() byte {
	for r.pos < len(r.data) {
		switch c := r.data[r.pos]; c {
		case ' ', '\t', '\n', '\r':
			r.pos++
		default:
			return c
		}
	}
	return 0
}

// list reads an object or array, and calls item before each of its items.
func (r *Reader) list(left, right byte, item func() error) error {
	if r.peek() != left {
		return r.mismatch(string(left))
	}
	r.depth++
	if r.depth > MaxDepth {
		return r.Syntax("more than %d levels", MaxDepth)
	}
	r.pos++
	for more := r.peek() != right; more; {
		if err := item(); err != nil {
			return err
		}
		switch c := r.peek(); c {
		case ',':
			r.pos++
		case right:
			more = false
		case 0:
			return r.Syntax("the text ends in the middle")
		default:
			return r.Syntax("%q where a comma or %q is due", c, right)
		}
	}
	r.pos++
	r.depth--
	return nil
}

// mismatch is the error for a value of another kind: ErrShape where the value is complete, else ErrSyntax.
func (r *Reader) mismatch(want string) error {
	at := r.pos
	if err := r.Skip(); err != nil {
		return err
	}
	r.pos = at
	return r.Shape("a value that is not %s", want)
}

// Object calls member for each key; it must read the value. The key is valid until it returns; an unquoted integer comes
// as its digits.
func (r *Reader) Object(member func(key []byte) error) error {
	return r.members(func(key, _ []byte) error { return member(key) })
}

// members is Object with each key also as it stands in the text.
func (r *Reader) members(member func(key, raw []byte) error) error {
	return r.list('{', '}', func() error {
		key, raw, err := r.keyToken()
		if err != nil {
			return err
		}
		return member(key, raw)
	})
}

// keyToken reads a key and its colon; raw is the key as it stands.
func (r *Reader) keyToken() (key, raw []byte, err error) {
	c := r.peek()
	at := r.pos
	switch {
	case c == '"':
		key, err = r.str(&r.key)
	case c == '-' || '0' <= c && c <= '9':
		key, err = r.integer()
	case c == 0:
		err = r.Syntax("the text ends in the middle")
	default:
		err = r.Syntax("%q where a key is due", c)
	}
	if err != nil {
		return nil, nil, err
	}
	raw = r.data[at:r.pos]
	if c := r.peek(); c != ':' {
		return nil, nil, r.Syntax("no colon behind a key")
	}
	r.pos++
	return key, raw, nil
}

// Array calls element before each value; it must read the value.
func (r *Reader) Array(element func() error) error { return r.list('[', ']', element) }

// Null reads a null, if one is here.
func (r *Reader) Null() bool {
	if r.peek() != 'n' || !bytes.HasPrefix(r.data[r.pos:], []byte("null")) {
		return false
	}
	r.pos += len("null")
	return true
}

// integer reads the digits of an integer, as they stand.
func (r *Reader) integer() ([]byte, error) {
	at := r.pos
	if r.pos < len(r.data) && r.data[r.pos] == '-' {
		r.pos++
	}
	digits := r.digits()
	if digits == 0 || digits > 1 && r.data[r.pos-digits] == '0' {
		return nil, r.Syntax("not a number")
	}
	return r.data[at:r.pos], nil
}

func (r *Reader) digits() int {
	at := r.pos
	for r.pos < len(r.data) && '0' <= r.data[r.pos] && r.data[r.pos] <= '9' {
		r.pos++
	}
	return r.pos - at
}

// number reads any number, as it stands.
func (r *Reader) number() ([]byte, error) {
	at := r.pos
	if _, err := r.integer(); err != nil {
		return nil, err
	}
	if r.pos < len(r.data) && r.data[r.pos] == '.' {
		r.pos++
		if r.digits() == 0 {
			return nil, r.Syntax("not a number")
		}
	}
	if r.pos < len(r.data) && (r.data[r.pos] == 'e' || r.data[r.pos] == 'E') {
		r.pos++
		if r.pos < len(r.data) && (r.data[r.pos] == '+' || r.data[r.pos] == '-') {
			r.pos++
		}
		if r.digits() == 0 {
			return nil, r.Syntax("not a number")
		}
	}
	return r.data[at:r.pos], nil
}

// Int reads an integer within [low, high].
func (r *Reader) Int(low, high int64) (int64, error) {
	if c := r.peek(); c != '-' && (c < '0' || c > '9') {
		return 0, r.mismatch("an integer")
	}
	at := r.pos
	text, err := r.number()
	if err != nil {
		return 0, err
	}
	n, err := strconv.ParseInt(string(text), 10, 64)
	if err != nil || n < low || n > high {
		r.pos = at
		return 0, r.Shape("%.40s is not an integer from %d to %d", text, low, high)
	}
	return n, nil
}

// Bool reads true or false.
func (r *Reader) Bool() (bool, error) {
	r.peek()
	switch rest := r.data[r.pos:]; {
	case bytes.HasPrefix(rest, []byte("true")):
		r.pos += len("true")
		return true, nil
	case bytes.HasPrefix(rest, []byte("false")):
		r.pos += len("false")
		return false, nil
	}
	return false, r.mismatch("true or false")
}

// End checks that nothing but blanks follows.
func (r *Reader) End() error {
	if r.peek() != 0 || r.pos < len(r.data) {
		return r.Syntax("bytes behind the end")
	}
	return nil
}

// Raw reads any value and returns it for Writer.Raw: without blanks, and in one form whichever program wrote it. That is
// fastjson 1's, whose integer keys are bare.
func (r *Reader) Raw() (string, error) {
	var b []byte
	err := r.copy(&b, bare)
	return string(b), err
}

// Compact reports whether text is one value without blanks.
func Compact(text string) bool {
	r := NewReader([]byte(text))
	var b []byte
	err := r.copy(&b, asRead)
	return err == nil && string(b) == text && r.End() == nil
}

// Plain returns a value that Reader.Raw returned as JSON that every parser reads.
func Plain(raw string) string {
	w := NewWriter(nil, false)
	w.Raw(raw)
	return string(w.Bytes())
}

// form is how keys and strings are copied.
type form uint8

const (
	asRead form = iota
	bare        // integer keys without quotes
	quoted      // all keys with quotes: plain JSON
)

// appendKey appends a key that stands in the text as raw.
func appendKey(b, key, raw []byte, f form) []byte {
	switch {
	case f == bare && isInteger(key):
		return append(b, key...)
	case f == quoted && raw[0] != '"':
		return append(append(append(b, '"'), raw...), '"')
	}
	return appendValue(b, raw, f)
}

func isInteger(key []byte) bool {
	digits := bytes.TrimPrefix(key, []byte("-"))
	for _, c := range digits {
		if c < '0' || c > '9' {
			return false
		}
	}
	return len(digits) == 1 || len(digits) > 1 && digits[0] != '0'
}

// appendValue appends what stands in the text as raw and is no object or array. A string with an escape that only fastjson
// knows is written anew.
func appendValue(b, raw []byte, f form) []byte {
	if f == asRead || raw[0] != '"' {
		return append(b, raw...)
	}
	for rest := raw; ; rest = rest[2:] {
		i := bytes.IndexByte(rest, '\\')
		if i < 0 {
			return append(b, raw...)
		}
		if rest = rest[i:]; bytes.IndexByte([]byte(`"\/bfnrtu`), rest[1]) < 0 {
			break
		}
	}
	text, err := NewReader(raw).String()
	if err != nil { // it has been read before
		return append(b, raw...)
	}
	return appendString(b, text)
}

// copy reads any value and appends it without blanks to out, which may be nil.
func (r *Reader) copy(out *[]byte, f form) error {
	c := r.peek()
	at := r.pos
	switch {
	case c == 0:
		return r.Syntax("the text ends in the middle")
	case c == '{' || c == '[':
		return r.copyNested(c, out, f)
	case c == '"':
		if _, err := r.str(nil); err != nil {
			return err
		}
	case c == '-' || '0' <= c && c <= '9':
		if _, err := r.number(); err != nil {
			return err
		}
	default:
		if err := r.word(); err != nil {
			return err
		}
	}
	if out != nil {
		*out = appendValue(*out, r.data[at:r.pos], f)
	}
	return nil
}

func (r *Reader) word() error {
	for _, word := range []string{"true", "false", "null"} {
		if bytes.HasPrefix(r.data[r.pos:], []byte(word)) {
			r.pos += len(word)
			return nil
		}
	}
	return r.Syntax("%q where a value is due", r.data[r.pos])
}

func (r *Reader) copyNested(left byte, out *[]byte, f form) error {
	put := func(c byte) {
		if out != nil {
			*out = append(*out, c)
		}
	}
	right := left + 2 // '{' and '}', '[' and ']' lie two apart
	put(left)
	items := 0
	err := r.list(left, right, func() error {
		items++
		if items > 1 {
			put(',')
		}
		if left == '{' {
			key, raw, err := r.keyToken()
			if err != nil {
				return err
			}
			if out != nil {
				*out = appendKey(*out, key, raw, f)
			}
			put(':')
		}
		return r.copy(out, f)
	})
	if err == nil {
		put(right)
	}
	return err
}

// Skip reads any value.
func (r *Reader) Skip() error { return r.copy(nil, asRead) }
