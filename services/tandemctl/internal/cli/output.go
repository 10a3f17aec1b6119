package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"
	"unicode"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/human"
)

// sink remembers the first failure to write, so that not every line has to be asked.
type sink struct {
	w   io.Writer
	err error
}

func (s *sink) Write(p []byte) (int, error) {
	n, err := s.w.Write(p)
	if err != nil && s.err == nil {
		s.err = err
	}
	return n, err
}

// sayf writes text; a failure is reported at the end by the sink below.
func sayf(w io.Writer, format string, args ...any) {
	_, _ = io.WriteString(w, harmless(fmt.Sprintf(format, args...)))
}

// say writes a line as fmt.Fprintln does.
func say(w io.Writer, args ...any) { _, _ = io.WriteString(w, harmless(fmt.Sprintln(args...))) }

// steers reports whether a terminal acts on a character, or turns the text around for it.
func steers(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) }

// harmless escapes the characters that steer, as JSON does, except line breaks and tabs. Any text may have a user's.
func harmless(text string) string {
	escaped := func(r rune) bool { return steers(r) && r != '\n' && r != '\t' }
	if text = strings.ToValidUTF8(text, "\uFFFD"); !strings.ContainsFunc(text, escaped) {
		return text
	}
	var b strings.Builder
	for _, r := range text {
		if escaped(r) {
			fmt.Fprintf(&b, `\u%04x`, r)
		} else {
			b.WriteRune(r)
		}
	}
	return b.String()
}

// oneLine quotes a cell that would break its row.
func oneLine(text string) string {
	if strings.ContainsFunc(text, steers) {
		return strconv.Quote(text)
	}
	return text
}

// table writes rows under a header in aligned columns.
func table(w io.Writer, header []string, rows [][]string) {
	tw := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	for _, r := range append([][]string{header}, rows...) {
		cells := make([]string, len(r))
		for i, text := range r {
			cells[i] = oneLine(text)
		}
		say(tw, strings.TrimRight(strings.Join(cells, "\t"), "\t"))
	}
	_ = tw.Flush() // there is no way to report it
}

// listing is a list of results: a line of JSON for each as it comes, or a table at the end.
type listing struct {
	w, errOut io.Writer
	json      bool
	header    []string
	rows      [][]string
	err       error // the first failure to write JSON; nothing is written after it
}

// listing begins one on w. Only stdout gets JSON.
func (a *app) listing(w io.Writer, header ...string) *listing {
	return &listing{w: w, errOut: a.errOut, json: a.json() && w == a.out, header: header}
}

// add lists v, whose row in the table is cells.
func (l *listing) add(v any, cells ...string) {
	if !l.json {
		l.rows = append(l.rows, cells)
	} else if l.err == nil {
		l.err = printJSON(l.w, v)
	}
}

// end writes the table. If that has no row and nothing has failed, it writes the note ifEmpty to stderr instead.
// It returns the failure to write, else failed.
func (l *listing) end(ifEmpty string, failed error) error {
	if len(l.rows) > 0 {
		table(l.w, l.header, l.rows)
	} else if !l.json && failed == nil && ifEmpty != "" {
		say(l.errOut, ifEmpty)
	}
	return cmp.Or(l.err, failed)
}

// stream writes rows one by one, under a header that comes with the first, in columns of fixed width.
type stream struct {
	w      io.Writer
	header []string
	widths []int
	begun  bool
}

func (s *stream) row(cells ...string) {
	if !s.begun {
		s.begun = true
		s.line(s.header)
	}
	s.line(cells)
}

func (s *stream) line(cells []string) {
	var b strings.Builder
	for i, c := range cells {
		sayf(&b, "%-*s  ", s.widths[i], oneLine(c))
	}
	say(s.w, strings.TrimRight(b.String(), " "))
}

// protoJSON is protojson without the spaces that it strews in at random.
func protoJSON(m proto.Message) ([]byte, error) {
	b, err := protojson.MarshalOptions{EmitDefaultValues: true}.Marshal(m)
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	err = json.Compact(&out, b)
	return out.Bytes(), err
}

// printJSON writes v as one line of JSON. In a protobuf message, 64-bit numbers are strings.
func printJSON(w io.Writer, v any) error {
	if m, ok := v.(proto.Message); ok {
		b, err := protoJSON(m)
		if err == nil {
			_, err = fmt.Fprintf(w, "%s\n", b)
		}
		return err
	}
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// result writes what a command has done or found: v as JSON, or else a line of text.
func (a *app) result(v any, format string, args ...any) error {
	if a.json() {
		return printJSON(a.out, v)
	}
	sayf(a.out, format+"\n", args...)
	return nil
}

func itoa[N int | int32 | int64](n N) string { return strconv.FormatInt(int64(n), 10) }

// stamp writes milliseconds since 1970 as UTC.
func stamp(ms int64) string { return time.UnixMilli(ms).UTC().Format("2006-01-02 15:04:05.000") }

// preview makes body printable on one line of at most limit characters; 0 is no limit.
func preview(body []byte, limit int) string {
	if limit > 0 && len(body) > 4*limit {
		body = body[:4*limit]
	}
	s := string(body)
	if !utf8.ValidString(s) || strings.ContainsFunc(s, func(r rune) bool { return !strconv.IsPrint(r) }) {
		s = strconv.Quote(s)
	}
	if r := []rune(s); limit > 0 && len(r) > limit {
		return string(r[:limit-1]) + "…"
	}
	return s
}

// are writes "no slave is", "1 slave is", "2 slaves are".
func are(n int, one string) string {
	switch n {
	case 0:
		return "no " + one + " is"
	case 1:
		return human.Plural(n, one) + " is"
	}
	return human.Plural(n, one) + " are"
}

// progress draws one line on a terminal.
type progress struct {
	w          io.Writer
	on         bool
	began      time.Time
	first, end int64
}

func (p *progress) start(first, end int64) { p.began, p.first, p.end = time.Now(), first, end }

// at shows how far the work is.
func (p *progress) at(offset int64) {
	const width = 30
	done, all := offset-p.first, max(p.end-p.first, 1)
	full := int(done * width / all)
	rate := float64(done) / max(time.Since(p.began).Seconds(), 1e-3)
	p.say("[%s%s] %3d%%  %s of %s, %s/s", strings.Repeat("#", full), strings.Repeat(".", width-full), done*100/all,
		human.Size(done), human.Size(all), human.Size(int64(rate)))
}

func (p *progress) say(format string, args ...any) {
	if p.on {
		_, _ = io.WriteString(p.w, "\r\x1b[K"+harmless(fmt.Sprintf(format, args...)))
	}
}

func (p *progress) clear() {
	if p.on {
		_, _ = io.WriteString(p.w, "\r\x1b[K")
	}
}
