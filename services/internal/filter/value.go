package filter

import (
	"cmp"
	"errors"
	"math"
	"strconv"
	"strings"
)

type kind uint8

const (
	null   kind = iota
	failed      // a property could not be converted: the evaluation ends
	boolean
	text
	short // 32 bits; this one and those below are numbers
	long
	float
)

type value struct {
	kind kind
	s    string
	i    int64 // of a boolean: 0 or 1
	f    float64
}

func truth(b bool) value {
	if b {
		return value{kind: boolean, i: 1}
	}
	return value{kind: boolean}
}

func (v value) is(b bool) bool { return v.kind == boolean && (v.i == 1) == b }

// as reads a text as Java's valueOf methods do. Other values stay as they are.
func (v value) as(k kind) value {
	var err error
	switch {
	case v.kind != text || k == text:
		return v
	case k == boolean:
		return truth(strings.EqualFold(v.s, "true"))
	case k == float:
		v.f, err = parseDouble(v.s)
	case k == short:
		v.i, err = strconv.ParseInt(v.s, 10, 32)
	default:
		v.i, err = strconv.ParseInt(v.s, 10, 64)
	}
	v.kind = k
	if err != nil {
		v.kind = failed
	}
	return v
}

func parseDouble(s string) (float64, error) {
	s = strings.TrimFunc(s, func(r rune) bool { return r <= ' ' })
	if word := strings.TrimLeft(s, "+-"); word != "NaN" && word != "Infinity" {
		if s == "" || strings.ContainsAny(s, "_nN") {
			return 0, strconv.ErrSyntax
		}
		if strings.ContainsAny(s[len(s)-1:], "dDfF") {
			s = s[:len(s)-1]
		}
	}
	f, err := strconv.ParseFloat(s, 64)
	if errors.Is(err, strconv.ErrRange) {
		return f, nil
	}
	return f, err
}

// rank orders numbers as Java's Double does: -0 below 0, NaN above all.
func (v value) rank() int64 {
	if v.kind != float {
		v.f = float64(v.i)
	}
	r := int64(math.Float64bits(math.Abs(v.f)))
	if math.Signbit(v.f) {
		return -r - 1
	}
	return r
}

// order compares two values that are not null; ok is false where the evaluation fails.
func order(a, b value) (sign int, ok bool) {
	if a.kind == boolean && b.kind == text { // RocketMQ converts this pair only the other way round
		return 0, false
	}
	a, b = a.as(b.kind), b.as(a.kind)
	switch {
	case a.kind == failed || b.kind == failed:
		return 0, false
	case a.kind == text:
		return strings.Compare(a.s, b.s), true
	case (a.kind == boolean) != (b.kind == boolean):
		return -1, true
	case a.kind == float || b.kind == float:
		return cmp.Compare(a.rank(), b.rank()), true
	}
	return cmp.Compare(a.i, b.i), true
}
