package object

import "github.com/tandemlog/tandem/services/internal/archive"

// Buffers is the memory in which one writer makes one object after the other. New pages would cost more than filling
// them. The zero value is empty.
type Buffers struct{ window, object []byte }

// Window returns room for size bytes of the log. It begins with the first keep bytes of the last window.
func (b *Buffers) Window(keep, size int) []byte {
	b.window = withRoom(b.window[:keep], size)[:size]
	return b.window
}

// Seal makes an object of a copy of body, which the next object overwrites. A tail's body is its range of the log, and
// a gap and a pin have none.
func (b *Buffers) Seal(n archive.Name, body []byte) Object {
	data := append(b.begin(n, len(body)), body...)
	n.Sum = sumOf(data)
	return Object{n, data}
}

// Abandon leaves the last object as it is, for somebody who may still read it.
func (b *Buffers) Abandon() { b.object = nil }

// begin returns the first line of an object, with room for size more bytes.
func (b *Buffers) begin(n archive.Name, size int) []byte {
	line := header(n)
	b.object = append(withRoom(b.object[:0], len(line)+size), line...)
	return b.object
}

// withRoom returns data with a capacity of size or more. A new slice has some to spare, as the next size is similar.
func withRoom(data []byte, size int) []byte {
	if size <= cap(data) {
		return data
	}
	return append(make([]byte, 0, size+size/32), data...)
}
