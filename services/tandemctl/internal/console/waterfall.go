package console

import (
	"fmt"
	"math"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/tandemctl/internal/traces"
)

const (
	// traceSettleTime is how long after its latest span the page of a trace still looks for further spans.
	traceSettleTime = time.Minute
	// maxIndent bounds the indentation, so that the names in a deep tree stay readable.
	maxIndent = 12
	// processHues is the number of the classes hue0, hue1 and so on in the style sheet.
	processHues = 6
	// maxLinksShown bounds the links of one span in each direction.
	maxLinksShown = 128
)

var errNoSuchTrace = errdefs.New(errdefs.NotFound, "NO_SUCH_TRACE", "the console does not have this trace").
	WithRemedy("spans arrive within a few seconds, and this page then shows them; an older trace may have been removed")

// waterfall is the page of one trace.
type waterfall struct {
	traces.Trace

	Axis     timeAxis
	Rows     []waterfallRow
	Notices  []notice
	Selected string // It is the id of the span to which a link has led.
	Zoomed   bool   // The rows are one span and its descendants.
}

// waterfallRow is one span of a waterfall.
type waterfallRow struct {
	traces.Row

	Indent, Hue int
	Related     []spanLink
	MoreLinks   int
}

// Peer returns the other node of a span, if it names one. A leader's spans for its followers differ only in that.
func (row *waterfallRow) Peer() string { return row.Value("tandem.peer.id") }

// About returns the subject of a span, unless its name has that already.
func (row *waterfallRow) About() string {
	if subject := row.Subject(); !strings.HasSuffix(row.Name, " "+subject) {
		return subject
	}
	return ""
}

// spanLink is a link from or to the span of a row.
type spanLink struct {
	traces.Ref

	Direction string
	Span      *traces.Span // It is nil if the console does not have the other span.
}

func (s *server) tracePage(r *http.Request, _ *view) (page, error) {
	t, found := s.Traces.Trace(strings.ToLower(r.FormValue("id")))
	if !found {
		return page{Every: listRefresh}, errNoSuchTrace
	}
	body := newWaterfall(t, r.FormValue("zoom"))
	body.Selected = r.FormValue("span")
	incoming := s.Traces.LinksTo(t.ID)
	for i := range body.Rows {
		row := &body.Rows[i]
		row.relate(s.Traces, "Links to", row.Links)
		row.relate(s.Traces, "Linked from", incoming[row.SpanID])
	}
	p := page{Template: "trace", Title: "Trace", Body: body}
	if time.Since(t.Updated) < traceSettleTime {
		p.Every = listRefresh
	}
	return p, nil
}

func (row *waterfallRow) relate(store *traces.Store, direction string, others []traces.Ref) {
	shown := others[:min(len(others), maxLinksShown)]
	for _, ref := range shown {
		row.Related = append(row.Related, spanLink{Ref: ref, Direction: direction, Span: store.Span(ref)})
	}
	row.MoreLinks += len(others) - len(shown)
}

// newWaterfall lays out a trace, or only the span with the id zoom and its descendants.
func newWaterfall(t traces.Trace, zoom string) waterfall {
	rows := t.Tree()
	w := waterfall{Trace: t, Notices: gapNotices(rows, t.Dropped)}
	hues := map[traces.Process]int{}
	for _, row := range rows {
		if _, known := hues[row.Process]; !known {
			hues[row.Process] = len(hues) % processHues
		}
	}
	if top := slices.IndexFunc(rows, func(row traces.Row) bool { return row.SpanID == zoom }); top >= 0 {
		end := top + 1
		for end < len(rows) && rows[end].Depth > rows[top].Depth {
			end++
		}
		rows, w.Zoomed = rows[top:end], true
	}
	w.Axis.Start = slices.MinFunc(rows, func(a, b traces.Row) int { return a.Start.Compare(b.Start) }).Start
	for _, row := range rows {
		w.Axis.Length = max(w.Axis.Length, w.Axis.Offset(row.End))
		indent := min(row.Depth-rows[0].Depth, maxIndent)
		w.Rows = append(w.Rows, waterfallRow{Row: row, Indent: indent, Hue: hues[row.Process]})
	}
	return w
}

// gapNotices says what a trace lacks.
func gapNotices(rows []traces.Row, dropped int) (all []notice) {
	var orphans int64
	for _, row := range rows {
		if row.Orphan {
			orphans++
		}
	}
	if orphans > 0 {
		all = append(all, notice{
			Tone: toneWarn, Reason: "The parent of " + counted(orphans, "span") + " is missing.",
			Remedy: "It may still be running or have been dropped, or its process does not export to this console.",
		})
	}
	if dropped > 0 {
		all = append(all, notice{
			Tone: toneWarn, Reason: "The trace is too large. The console has dropped " + counted(int64(dropped), "span") + ".",
		})
	}
	return all
}

// timeAxis places times in the width of a waterfall. The places are attributes of SVG elements, because the content
// security policy allows no inline style.
type timeAxis struct {
	Start  time.Time
	Length time.Duration
}

// Offset returns how long after the start of the axis a time is.
func (a timeAxis) Offset(t time.Time) time.Duration { return t.Sub(a.Start) }

// Percent returns a duration as a part of the axis.
func (a timeAxis) Percent(d time.Duration) string {
	return fmt.Sprintf("%.2f%%", 100*float64(d)/float64(max(a.Length, 1)))
}

// Width is Percent for a bar, which stays visible however short its span is.
func (a timeAxis) Width(d time.Duration) string { return a.Percent(max(d, a.Length/300, 1)) }

// Ticks returns up to six round offsets. They leave room for a label after the last one.
func (a timeAxis) Ticks() (ticks []time.Duration) {
	room := 0.9 * float64(a.Length)
	step := 1.0
	for i := 0; 6*step <= room; i++ {
		step *= []float64{2, 2.5, 2}[i%3] // The steps are 1, 2, 5, 10 and so on.
	}
	for at := 0.0; at <= room; at += step {
		ticks = append(ticks, time.Duration(at))
	}
	return ticks
}

// elapsed writes the duration of a span with about three digits, such as 0.042 ms, 12.5 ms or 4.02 s.
func elapsed(d time.Duration) string {
	value, unit := float64(d)/float64(time.Millisecond), " ms"
	if d >= time.Second {
		value, unit = d.Seconds(), " s"
	}
	scale := 1000.0
	for scale > 1 && value*scale >= 1000 {
		scale /= 10
	}
	return strconv.FormatFloat(math.Round(value*scale)/scale, 'f', -1, 64) + unit
}
