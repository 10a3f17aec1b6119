package frame

import (
	"slices"
	"strings"
)

// Field is an extension field of a header.
type Field struct{ Name, Value string }

// usualFields is room for the fields of a send or a pull.
const usualFields = 16

// Field returns the value of a field in Fields or in List, or "".
func (c *Command) Field(name string) string {
	if i := index(c.List, name); i >= 0 {
		return c.List[i].Value
	}
	return c.Fields[name]
}

// index returns the place of a name in a list, or -1.
func index(list []Field, name string) int {
	for i := range list {
		// The names in a send have one letter each, and comparing that letter needs no call.
		if other := list[i].Name; len(other) == len(name) && (name == "" || other[0] == name[0]) && other == name {
			return i
		}
	}
	return -1
}

// SortedFields returns Fields and List together, sorted by name, in the memory of room if that is enough.
func (c *Command) SortedFields(room []Field) []Field {
	all := append(room[:0], c.List...)
	for name, value := range c.Fields {
		all = append(all, Field{name, value})
	}
	slices.SortFunc(all, func(a, b Field) int { return strings.Compare(a.Name, b.Name) })
	return all
}

// Parser reads one header after the other with the same memory. The zero value is ready.
type Parser struct {
	text []byte // names and values in turn
	ends []int  // of each of them in text
}

// Parse reads a header into c, except for its fields, which Map or List then returns.
func (p *Parser) Parse(e Encoding, header []byte, c *Command) error {
	p.reset()
	if e == Binary {
		return p.parseBinary(header, c)
	}
	if p.parseCompact(header, c) {
		return nil
	}
	p.reset()
	return p.parseJSON(header, c)
}

func (p *Parser) reset() { p.text, p.ends = p.text[:0], p.ends[:0] }

func (p *Parser) add(nameOrValue []byte) {
	p.text = append(p.text, nameOrValue...)
	p.ends = append(p.ends, len(p.text))
}

// Map returns the fields of the last header, or nil for none. Of a repeated name the last value counts.
func (p *Parser) Map() map[string]string {
	if len(p.ends) == 0 {
		return nil
	}
	fields := make(map[string]string, min(len(p.ends)/2, 4*usualFields))
	for i, at := 0, 0; i < len(p.ends); i, at = i+2, p.ends[i+1] {
		fields[string(p.text[at:p.ends[i]])] = string(p.text[p.ends[i]:p.ends[i+1]])
	}
	return fields
}

// List is Map without a map. It is for small headers: its time grows with the square of their fields, and all its
// strings share one allocation.
func (p *Parser) List() []Field { return p.ListIn(make([]Field, 0, len(p.ends)/2)) }

// ListIn is List in the memory of room, if that is enough. The strings stay valid when room is used again.
func (p *Parser) ListIn(room []Field) []Field {
	text, list := string(p.text), slices.Grow(room[:0], len(p.ends)/2)
	var seen uint64 // has the nameBit of each name in the list, which spares most searches for a repeated name
	for i, at := 0, 0; i < len(p.ends); i, at = i+2, p.ends[i+1] {
		f := Field{text[at:p.ends[i]], text[p.ends[i]:p.ends[i+1]]}
		bit := nameBit(f.Name)
		if seen&bit != 0 {
			if earlier := index(list, f.Name); earlier >= 0 {
				list[earlier] = f
				continue
			}
		}
		list, seen = append(list, f), seen|bit
	}
	return list
}

// nameBit hashes a name to one of 64 bits.
func nameBit(name string) uint64 {
	if name == "" {
		return 1
	}
	return 1 << ((uint(name[0]) + 7*uint(len(name))) % 64)
}
