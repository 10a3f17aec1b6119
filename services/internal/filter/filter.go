package filter

import (
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// Limits of a selector: bytes, and parentheses or operators within each other. A row of ANDs or ORs is one level.
const (
	MaxLength = 1 << 20
	MaxDepth  = 2000
)

// MaxAtStorage is the longest selector that a storage parses for a read, in bytes.
const MaxAtStorage = 1024

// maxOperands bounds the memory of a parsed selector. The strings of an IN do not count. RocketMQ's stack overflows
// when it evaluates so many.
const maxOperands = 1 << 15

// ErrSelector is the error of Parse. Its text and its detail "position" count characters from 1.
var ErrSelector = errdefs.New(errdefs.InvalidArgument, "ILLEGAL_FILTER_EXPRESSION", "the SQL92 selector is not valid")

// Selector is a parsed selector. It may be used concurrently.
type Selector struct{ root expr }

// Parse reads a selector.
func Parse(source string) (*Selector, error) {
	p := &parser{lexer: newLexer(source)}
	if len(source) > MaxLength {
		p.fail(MaxLength, "the selector is longer than %d bytes", MaxLength)
	}
	p.scan()
	root := p.or()
	if p.token.class == illegal { // RocketMQ reads one more token, and ignores it and the rest
		p.expected("an operator or the end")
	}
	root = p.condition(root)
	if p.err != nil {
		return nil, p.err
	}
	return &Selector{root}, nil
}

// Size estimates the memory of a selector with its parsed form, in bytes, without parsing it.
func Size(source string) int {
	// A value of an IN is an entry of a map. Every other token may become a closure.
	const valueCost, tokenCost, mostCost = 64, 96, 16 << 20
	l, cost, listed := newLexer(source[:min(len(source), MaxLength)]), 0, false
	for t := l.tokenAt(0); t.class != end && t.class != illegal; t = l.tokenAt(t.at + len(t.text)) {
		switch {
		case t.text == ",":
			cost += valueCost
		case !listed:
			cost += tokenCost
		}
		listed = t.text == ","
	}
	return len(source) + min(cost, mostCost)
}

// Match reports whether a message is selected. tag, unless it is empty, is the property TAGS.
func (s *Selector) Match(tag string, properties map[string]string) bool {
	return s.root.eval(message{tag: tag, properties: properties}).is(true)
}

// MatchEncoded is Match for the properties of a record. It keeps none of the bytes.
func (s *Selector) MatchEncoded(properties []byte) bool {
	return s.root.eval(message{encoded: properties}).is(true)
}

type message struct {
	tag        string
	properties map[string]string
	encoded    []byte
}

// expr is a compiled expression, with what the parser needs to check its use.
type expr struct {
	eval                        func(message) value
	at                          int // where it begins in the source
	logical, constant, property bool
}

func constant(v value) expr {
	return expr{constant: true, logical: v.kind == boolean || v.kind == null, eval: func(message) value { return v }}
}

func property(name string) expr {
	return expr{property: true, eval: func(m message) value {
		if name == "TAGS" && m.tag != "" {
			return value{kind: text, s: m.tag}
		}
		if s, ok := m.properties[name]; ok {
			return value{kind: text, s: s}
		}
		if b, ok := record.FindProperty(m.encoded, name); ok {
			return value{kind: text, s: string(b)}
		}
		return value{}
	}}
}

// test is the condition that f holds of e; of NULL it is ifNull.
func test(e expr, ifNull value, f func(value) bool) expr {
	return expr{at: e.at, logical: true, eval: func(m message) value {
		switch v := e.eval(m); v.kind {
		case null:
			return ifNull
		case failed:
			return v
		default:
			return truth(f(v))
		}
	}}
}

func not(e expr) expr { return test(e, value{}, func(v value) bool { return v.is(false) }) }

func negative(e expr) expr {
	return expr{eval: func(m message) value {
		v := e.eval(m)
		if v.kind == text || v.kind == boolean {
			return value{}
		}
		v.i, v.f = -v.i, -v.f
		return v
	}}
}

// junction is OR where true is decisive, else AND. It evaluates from the left, and no further than it must.
func junction(decisive bool, parts ...expr) expr {
	return expr{at: parts[0].at, logical: true, eval: func(m message) value {
		result := truth(!decisive)
		for _, e := range parts {
			switch v := e.eval(m); {
			case v.kind == failed || v.is(decisive):
				return v
			case v.kind == null:
				result = v
			}
		}
		return result
	}}
}

// equal is not symmetric, as in RocketMQ: NULL = x is NULL, x = NULL is FALSE, NULL = NULL is TRUE.
func equal(left, right expr) expr {
	return expr{at: left.at, logical: true, eval: func(m message) value {
		a, b := left.eval(m), right.eval(m)
		switch {
		case a.kind == failed || b.kind == failed:
			return value{kind: failed}
		case b.kind == null:
			return truth(a.kind == null)
		case a.kind == null:
			return a
		}
		return holds(a, "=", b)
	}}
}

func ordered(left expr, op string, right expr) expr {
	return expr{at: left.at, logical: true, eval: func(m message) value { return bySize(m, left.eval(m), op, right) }}
}

// within is BETWEEN. It evaluates e only once, so that nesting cannot multiply the work.
func within(e, low, high expr) expr {
	return expr{at: e.at, logical: true, eval: func(m message) value {
		v := e.eval(m)
		above := bySize(m, v, ">=", low)
		if above.kind == failed || above.is(false) {
			return above
		}
		if below := bySize(m, v, "<=", high); !below.is(true) {
			return below
		}
		return above
	}}
}

func bySize(m message, a value, op string, right expr) value {
	if a.kind == null || a.kind == failed {
		return a
	}
	b := right.eval(m)
	if b.kind == null || b.kind == failed {
		return b
	}
	if a.kind == text && b.kind == text {
		a, b = a.as(float), b.as(float)
	}
	return holds(a, op, b)
}

func holds(a value, op string, b value) value {
	sign, ok := order(a, b)
	if !ok {
		return value{kind: failed}
	}
	return truth(strings.IndexByte(op, "<=>"[sign+1]) >= 0)
}
