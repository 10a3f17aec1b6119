package console

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"time"
)

// Plots are drawn in a box of this size, which the page stretches.
const (
	plotWidth  = 600
	plotHeight = 100
)

// series are the values of the last samples; the last value belongs to the last sample. Samples before its first value
// were 0, so what is idle needs no memory. Values are never overwritten: pages read a series without a lock.
type series []float32

// with returns the series one sample later, of keptSamples values at most.
func (s series) with(v float64) series {
	if len(s) >= keptSamples {
		s = s[len(s)-keptSamples+1:]
	}
	for len(s) > 0 && s[0] == 0 {
		s = s[1:]
	}
	if len(s) == 0 && v == 0 {
		return nil
	}
	return append(s, float32(v))
}

// plot is a series, ready for a template.
type plot struct {
	Title, Now  string
	Tone        tone
	Line, Area  string // SVG paths
	Top, Middle string // labels of the scale
	From, To    string
	Bands       []band
}

// band is the strip of a plot that shows one value when it is pointed at.
type band struct {
	X, Width int
	Text     string
}

// spark draws a series as a line without labels, and nothing for one that has always been 0.
func spark(times []time.Time, s series, t tone) plot {
	if len(s) == 0 {
		return plot{}
	}
	return line(times, s, t)
}

// line stretches the samples over the width of a plot.
func line(times []time.Time, s series, t tone) plot {
	top := ceiling(s)
	y := func(i int) int { return int(math.Round(plotHeight * (1 - s.at(i, len(times))/top))) }
	var path strings.Builder
	fmt.Fprintf(&path, "M0 %d", y(0))
	for i := 1; i < len(times)-1; i++ {
		if y(i-1) != y(i) || y(i) != y(i+1) {
			fmt.Fprintf(&path, "L%d %d", place(times, i), y(i))
		}
	}
	fmt.Fprintf(&path, "L%d %d", plotWidth, y(len(times)-1))
	return plot{Tone: t, Line: path.String(), Area: fmt.Sprintf("%sV%dH0Z", &path, plotHeight)}
}

// chart draws a series with its axes. The unit follows each value.
func chart(title, unit string, times []time.Time, s series, t tone) plot {
	if len(times) == 0 {
		return plot{Title: title}
	}
	p, top, left := line(times, s, t), ceiling(s), 0
	p.Title, p.Top, p.Middle = title, short(top), short(top/2)
	p.From, p.To = clock(times[0]), clock(times[len(times)-1])+" UTC"
	for i, at := range times {
		right := plotWidth
		if i+1 < len(times) {
			right = (place(times, i) + place(times, i+1)) / 2
		}
		p.Now = short(s.at(i, len(times))) + unit
		p.Bands, left = append(p.Bands, band{left, right - left, clock(at) + ": " + p.Now}), right
	}
	return p
}

// at returns the value of sample i of n.
func (s series) at(i, n int) float64 {
	i -= n - len(s)
	if i >= 0 {
		return float64(s[i])
	}
	return 0
}

// place is the x of sample i of two or more.
func place(times []time.Time, i int) int {
	return int(plotWidth * float64(times[i].Sub(times[0])) / float64(times[len(times)-1].Sub(times[0])))
}

// ceiling is the top of the scale: a round number, whose half is round too, that no value exceeds.
func ceiling(s series) float64 {
	if len(s) == 0 {
		return 2
	}
	most := max(2, float64(slices.Max(s)))
	power := math.Pow(10, math.Floor(math.Log10(most)))
	for _, step := range []float64{1, 2, 4, 6, 8} {
		if most <= step*power {
			return step * power
		}
	}
	return 10 * power
}
