package filter

import (
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"
)

var keywords = []string{"NOT", "AND", "OR", "BETWEEN", "IN", "IS", "CONTAINS", "STARTSWITH", "ENDSWITH"}

// parser descends through the grammar of the package comment. After the first error it sees only the end.
type parser struct {
	lexer
	token           token
	depth, operands int
	err             error
}

func (p *parser) fail(at int, format string, args ...any) {
	if p.err == nil {
		position := utf8.RuneCountInString(p.source[:at]) + 1
		p.err = ErrSelector.WithMsg("SQL92 selector, position %d: %s", position, fmt.Sprintf(format, args...)).
			With("position", position)
	}
	p.token = token{at: len(p.source)}
}

func (p *parser) expected(what string) {
	found := fmt.Sprintf("%.40q", p.token.text)
	switch strings.ToUpper(p.token.text) {
	case "":
		found = "the end"
	case "'":
		found = "a string that is not closed"
	case "!":
		found += "; write <> for not equal"
	case `"`:
		found += "; strings have single quotes"
	}
	p.fail(p.token.at, "expected %s, found %s", what, found)
}

// scan moves to the next token and returns the one before.
func (p *parser) scan() token {
	before := p.token
	p.token = p.tokenAt(before.at + len(before.text))
	return before
}

// take passes over a keyword or symbol, if it is next.
func (p *parser) take(s string) bool {
	if !strings.EqualFold(p.token.text, s) {
		return false
	}
	p.scan()
	return true
}

func (p *parser) need(s string) {
	if !p.take(s) {
		p.expected(s)
	}
}

func (p *parser) deeper() {
	p.depth++
	if p.depth > MaxDepth {
		p.fail(p.token.at, "more than %d levels of nesting", MaxDepth)
	}
}

func (p *parser) backTo(depth int) { p.depth = depth }

// condition checks that e can be true or false. A property by itself is a text, and so never true.
func (p *parser) condition(e expr) expr {
	if e.property {
		return test(e, value{}, func(value) bool { return false })
	}
	if !e.logical {
		p.fail(e.at, "expected a condition, found a value")
	}
	return e
}

func (p *parser) or() expr { return p.row("OR", func() expr { return p.row("AND", p.equality) }) }

func (p *parser) row(op string, part func() expr) expr {
	parts := []expr{part()}
	for p.take(op) {
		parts[0] = p.condition(parts[0])
		parts = append(parts, p.condition(part()))
	}
	if len(parts) == 1 {
		return parts[0]
	}
	return junction(op == "OR", parts...)
}

func (p *parser) equality() expr {
	defer p.backTo(p.depth)
	for e := p.comparison(); ; p.deeper() {
		negated := p.token.text == "<>"
		switch {
		case p.take("="), p.take("<>"):
			e = p.equal(e, p.comparison())
		case p.take("IS"):
			negated = p.take("NOT")
			p.need("NULL")
			e = equal(e, constant(value{}))
		default:
			return e
		}
		if negated {
			e = not(e)
		}
	}
}

func (p *parser) equal(left, right expr) expr {
	for _, e := range []expr{left, right} {
		if e.constant && e.eval(message{}).kind == null {
			p.fail(e.at, "NULL cannot be compared; write IS NULL or IS NOT NULL")
		}
	}
	if left.constant && right.constant && left.logical && !right.logical {
		p.fail(right.at, "expected TRUE or FALSE")
	}
	return equal(left, right)
}

func (p *parser) comparison() expr {
	defer p.backTo(p.depth)
	for e := p.unary(); ; p.deeper() {
		negated := p.take("NOT")
		switch op := p.token.text; {
		case p.take("BETWEEN"):
			e = p.between(p.numeric(e), negated)
		case p.take("IN"):
			e = p.in(e, negated)
		case p.take("CONTAINS"):
			e = p.search(e, negated, strings.Contains)
		case p.take("STARTSWITH"):
			e = p.search(e, negated, strings.HasPrefix)
		case p.take("ENDSWITH"):
			e = p.search(e, negated, strings.HasSuffix)
		case negated:
			p.expected("BETWEEN, IN, CONTAINS, STARTSWITH or ENDSWITH")
		case p.take("<"), p.take("<="), p.take(">"), p.take(">="):
			e = ordered(p.numeric(e), op, p.numeric(p.unary()))
		default:
			return e
		}
	}
}

func (p *parser) numeric(e expr) expr {
	if e.logical || e.constant && e.eval(message{}).kind == text {
		p.fail(e.at, "only numbers and properties can be compared by size")
	}
	return e
}

func (p *parser) between(e expr, negated bool) expr {
	low := p.numeric(p.unary())
	p.need("AND")
	high := p.numeric(p.unary())
	if !negated && low.constant && high.constant && ordered(low, ">", high).eval(message{}).is(true) {
		p.fail(low.at, "the lower bound is above the upper one")
	}
	if negated {
		return not(within(e, low, high))
	}
	return within(e, low, high)
}

func (p *parser) in(e expr, negated bool) expr {
	if !e.property {
		p.fail(e.at, "expected a property before IN")
	}
	p.need("(")
	set := map[string]bool{p.quoted(): true}
	for p.take(",") {
		set[p.quoted()] = true
	}
	p.need(")")
	return test(e, value{}, func(v value) bool { return set[v.s] != negated })
}

func (p *parser) search(e expr, negated bool, has func(s, part string) bool) expr {
	part := p.quoted()
	if part == "" {
		e.eval = constant(value{}).eval
	}
	return test(e, truth(false), func(v value) bool { return v.kind == text && has(v.s, part) != negated })
}

func (p *parser) quoted() string {
	if p.token.class != quoted {
		p.expected("a string in single quotes")
		return ""
	}
	s := p.scan().text
	return strings.ReplaceAll(s[1:len(s)-1], "''", "'")
}

func (p *parser) unary() expr {
	defer p.backTo(p.depth)
	p.deeper()
	if p.operands++; p.operands > maxOperands {
		p.fail(p.token.at, "more than %d operands; use IN for a list of values", maxOperands)
	}
	e, t := constant(value{}), p.token
	switch {
	case p.take("+"):
		e = p.unary()
	case p.take("-"):
		e = negative(p.unary())
	case p.take("NOT"):
		e = not(p.condition(p.unary()))
	case p.take("("):
		e = p.or()
		p.need(")")
	case p.take("NULL"):
	case p.take("TRUE"), p.take("FALSE"):
		e = constant(truth(strings.EqualFold(t.text, "TRUE")))
	case t.class == quoted:
		e = constant(value{kind: text, s: p.quoted()})
	case t.class == integer, t.class == fraction:
		e = constant(p.number(p.scan()))
	case t.class == word && !slices.Contains(keywords, strings.ToUpper(t.text)):
		e = property(p.scan().text)
	default:
		p.expected("a property or a value")
	}
	e.at = t.at
	return e
}

func (p *parser) number(t token) value {
	v := value{kind: short}
	var err error
	if t.class == fraction {
		v.kind = float
		v.f, err = strconv.ParseFloat(t.text, 64)
	} else if v.i, err = strconv.ParseInt(strings.TrimRight(t.text, "lL"), 10, 64); v.i > math.MaxInt32 {
		v.kind = long
	}
	if err != nil {
		p.fail(t.at, "the number is too large")
	}
	return v
}
