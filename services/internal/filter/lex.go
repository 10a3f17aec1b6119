package filter

import (
	"strings"
	"unicode/utf8"
)

type class uint8

const (
	end class = iota
	quoted
	fraction
	integer
	word
	symbol
	illegal // a character with which no token begins
)

type token struct {
	class class
	text  string
	at    int
}

// lexer splits a selector into tokens, in a time that is linear in its length.
type lexer struct {
	source string
	// lastBreak is where the last line ends, or -1. After it, -- begins no comment and is two signs.
	lastBreak int
}

func newLexer(source string) lexer { return lexer{source, strings.LastIndexAny(source, "\r\n")} }

// tokenAt returns the first token from an offset on.
func (l lexer) tokenAt(at int) token {
	for at < len(l.source) {
		rest := l.source[at:]
		switch {
		case strings.IndexByte(" \t\n\r\f", rest[0]) >= 0:
			at++
		case strings.HasPrefix(rest, "--") && at < l.lastBreak:
			at += strings.IndexAny(rest, "\r\n")
		case strings.HasPrefix(rest, "/*") && strings.Contains(rest[2:], "*/"):
			at += len("/*") + strings.Index(rest[2:], "*/") + len("*/")
		default:
			c, size := firstToken(rest)
			return token{c, rest[:size], at}
		}
	}
	return token{at: len(l.source)}
}

// firstToken returns the class and the length of the longest token with which s begins.
func firstToken(s string) (class, int) {
	switch c := s[0]; {
	case c == '\'':
		return quotedToken(s)
	case isDigit(c), c == '.' && len(s) > 1 && isDigit(s[1]):
		return numberToken(s)
	case isLetter(c):
		return word, skip(s, 0, func(c byte) bool { return isLetter(c) || isDigit(c) })
	case strings.HasPrefix(s, "<>"), strings.HasPrefix(s, "<="), strings.HasPrefix(s, ">="):
		return symbol, 2
	case strings.IndexByte("=<>(),+-", c) >= 0:
		return symbol, 1
	}
	_, size := utf8.DecodeRuneInString(s)
	return illegal, size
}

// quotedToken reads a string, in which two quotes stand for one.
func quotedToken(s string) (c class, size int) {
	c, size = illegal, 1
	for from := 0; from < len(s) && s[from] == '\''; from = size {
		inside := strings.IndexByte(s[from+1:], '\'')
		if inside < 0 {
			break
		}
		c, size = quoted, from+inside+2
	}
	return c, size
}

func numberToken(s string) (class, int) {
	digits := skip(s, 0, isDigit)
	size := digits
	if strings.HasPrefix(s[size:], ".") {
		size = skip(s, size+1, isDigit)
	}
	if marker := skipOne(s, size, "eE"); marker > size {
		sign := skipOne(s, marker, "+-")
		if exponent := skip(s, sign, isDigit); exponent > sign {
			size = exponent
		}
	}
	switch {
	case size > digits:
		return fraction, size
	case s[0] == '0': // no other integer begins with it
		return integer, 1
	}
	return integer, skipOne(s, digits, "lL")
}

// skip returns the first offset from at on whose byte is not of a kind.
func skip(s string, at int, is func(byte) bool) int {
	for at < len(s) && is(s[at]) {
		at++
	}
	return at
}

// skipOne returns the offset after at if the byte there is one of these, else at.
func skipOne(s string, at int, these string) int {
	if at < len(s) && strings.IndexByte(these, s[at]) >= 0 {
		return at + 1
	}
	return at
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

func isLetter(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || c == '_' || c == '$'
}
