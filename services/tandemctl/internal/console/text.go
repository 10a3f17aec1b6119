package console

import (
	"encoding/hex"
	"math"
	"net/url"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/dustin/go-humanize"
)

// tone says how well something is. It is a class of the style sheet.
type tone string

const (
	toneOK   tone = "ok"
	toneWarn tone = "warn"
	toneBad  tone = "bad"
	toneLead tone = "lead"
	toneIdle tone = "idle"
)

// count writes 1,234,567.
func count(n int64) string { return humanize.Comma(n) }

// counted writes 1 message, or 1,234 messages.
func counted(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return count(n) + " " + noun
}

// short writes a rate or a label of a scale: 0.4, 12, 1.5k, 20M.
func short(v float64) string {
	unit := ""
	for _, next := range []string{"k", "M", "G", "T"} {
		if v < 999.5 {
			break
		}
		v, unit = v/1000, next
	}
	if v >= 10 {
		v = math.Round(v)
	}
	return strings.TrimSuffix(strconv.FormatFloat(v, 'f', 1, 64), ".0") + unit
}

func clock(t time.Time) string { return t.UTC().Format(time.TimeOnly) }

func stamp(t time.Time) string { return t.UTC().Format("2006-01-02 15:04:05.000") }

// href returns a path with a query of names and values. Empty values are left out.
func href(path string, pairs ...string) string {
	q := url.Values{}
	for i := 0; i+1 < len(pairs); i += 2 {
		if pairs[i+1] != "" {
			q.Add(pairs[i], pairs[i+1])
		}
	}
	return (&url.URL{Path: path, RawQuery: q.Encode()}).String()
}

// span is a part of a remedy: words, or a command.
type span struct {
	Text string
	Code bool
}

// spans splits a text at its back quotes.
func spans(text string) (all []span) {
	for i, part := range strings.Split(text, "`") {
		all = append(all, span{part, i%2 == 1})
	}
	return all
}

// visible replaces what would hide or reorder the text around it. An ASCII control character gets its own symbol, such
// as ␛. Other control characters, marks of direction, and bytes that are no UTF-8 get the replacement character.
func visible(s string) string {
	const nullSymbol, del, delSymbol = '␀', 0x7f, '␡'
	return strings.Map(func(r rune) rune {
		switch {
		case hidden(r) && r < ' ':
			return nullSymbol + r
		case r == del:
			return delSymbol
		case hidden(r) || unicode.Is(unicode.Bidi_Control, r):
			return utf8.RuneError
		}
		return r
	}, s)
}

func hidden(r rune) bool { return unicode.IsControl(r) && r != '\n' && r != '\r' && r != '\t' }

// isText reports whether bytes are best read as text. That may have some control characters, as for colours.
func isText(s string) bool {
	controls := 0
	for _, r := range s {
		if hidden(r) {
			controls++
		}
	}
	return utf8.ValidString(s) && controls <= max(1, len(s)/4)
}

// excerpt is the beginning of a body.
type excerpt struct {
	Text    string // a hex dump if Binary
	Binary  bool
	Shown   int64 // bytes
	Omitted bool
}

// excerptOf returns the first bytes of a body, as text if they are that.
func excerptOf(body []byte, most int) excerpt {
	n := min(len(body), most)
	for n < len(body) && n > max(0, most-utf8.UTFMax) && !utf8.RuneStart(body[n]) {
		n--
	}
	text := string(body[:n])
	if isText(text) {
		return excerpt{Text: visible(text), Shown: int64(n), Omitted: n < len(body)}
	}
	n = min(n, most/16) // a dump takes much more room
	return excerpt{Text: hex.Dump(body[:n]), Binary: true, Shown: int64(n), Omitted: n < len(body)}
}
