package main

import (
	"cmp"
	"fmt"
	"maps"
	"os"
	"runtime"
	"slices"
	"strings"
	"unicode/utf8"
)

// spread is the median of the rounds, and their lower and upper quartile.
type spread struct{ median, lower, upper float64 }

func spreadOf(all []float64) spread {
	all = slices.Sorted(slices.Values(all))
	return spread{quartile(all, 2), quartile(all, 1), quartile(all, 3)}
}

// quartile returns the value after so many quarters of the sorted values. Between two of them it interpolates.
func quartile(sorted []float64, quarters int) float64 {
	at := (len(sorted) - 1) * quarters
	i, share := at/4, float64(at%4)/4
	if share == 0 {
		return sorted[i]
	}
	return (1-share)*sorted[i] + share*sorted[i+1]
}

func (s spread) String() string {
	return fmt.Sprintf("%s (%s..%s)", short(s.median), short(s.lower), short(s.upper))
}

// each computes a value of every round.
func each(rounds []round, f func(round) float64) []float64 {
	all := make([]float64, 0, len(rounds))
	for _, r := range rounds {
		all = append(all, f(r))
	}
	return all
}

// short prints three figures, whole numbers from 100 on.
func short(v float64) string {
	switch {
	case v >= 99.95:
		return fmt.Sprintf("%.0f", v)
	case v >= 9.995:
		return fmt.Sprintf("%.1f", v)
	case v >= 0.01 || v == 0:
		return fmt.Sprintf("%.2f", v)
	}
	return fmt.Sprintf("%.4f", v)
}

// table returns the lines of the rows.
func table(chosen []row, got *results) string {
	lines := [][]string{{"row", "what", "this", "beside", "", "ratio (quartiles)", "goal", "met"}}
	rounds := got.rounds[0]
	for _, r := range chosen {
		if why := cmp.Or(got.missing[r.of.probe], got.missing[r.beside.probe]); why != "" {
			lines = append(lines, []string{r.id, r.of.String(), "", r.beside.probe, "", "not measured: " + why, r.goal.text(r), ""})
			continue
		}
		value := spreadOf(each(rounds, r.value))
		line := []string{r.id, r.of.String(), median(rounds, r.of), "", "", "", r.goal.text(r), r.goal.met(r, value.median)}
		if r.beside != (figure{}) {
			line[3], line[4], line[5] = r.beside.probe, median(rounds, r.beside), value.String()
		}
		lines = append(lines, line)
	}
	return align(lines)
}

func median(rounds []round, f figure) string { return short(spreadOf(each(rounds, f.in)).median) }

// revisions returns the lines of another revision beside this one. Its own spread is that of the ratio of its two measurements
// of a round, whichever stands above. What both spent in CPU says more than a time where others use the machine too.
func revisions(chosen []row, got *results, ref string) string {
	lines := [][]string{{
		"row", "what", "this", ref, "this / " + ref + " (quartiles)", ref + " beside itself", "within that, or better",
		"CPU",
	}}
	this, that, again := got.rounds[0], got.rounds[1], got.rounds[2]
	var seen []figure
	for _, r := range chosen {
		f := r.of
		if slices.Contains(seen, f) || strings.HasSuffix(f.name, delayed) { // a difference near 0 has no ratio
			continue
		}
		seen = append(seen, f)
		if why := got.missing[f.probe]; why != "" {
			lines = append(lines, []string{r.id, f.String(), "", "", "not measured: " + why, "", "", ""})
			continue
		}
		var ratios, itself, cpu []float64
		for i := range this {
			cpu = append(cpu, cost(this[i][f.probe])/cost(that[i][f.probe]))
			ratios = append(ratios, f.in(this[i])/f.in(that[i]))
			own := f.in(again[i]) / f.in(that[i])
			itself = append(itself, own, 1/own)
		}
		ratio, own := spreadOf(ratios), spreadOf(itself)
		spent := ""
		if cost(that[0][f.probe]) > 0 {
			spent = spreadOf(cpu).String()
		}
		lines = append(lines, []string{
			r.id, f.String(), median(this, f), median(that, f), ratio.String(),
			short(own.lower) + ".." + short(own.upper), within(f, ratio, own), spent,
		})
	}
	return align(lines)
}

// within judges the ratio to another revision by the quartiles of that revision's ratio to itself. A quarter of the
// rounds of an equal revision is worse than these quartiles, so a median that is worse does not suffice for a "no".
func within(f figure, ratio, own spread) string {
	halfWorse, mostWorse := ratio.median > own.upper, ratio.lower > own.upper
	if f.rate() {
		halfWorse, mostWorse = ratio.median < own.lower, ratio.upper < own.lower
	}
	switch {
	case mostWorse:
		return "no"
	case halfWorse:
		return "unclear"
	}
	return "yes"
}

// cost is what a probe says about CPU.
func cost(of map[string]float64) float64 { return of[cpuEach] + of[cpuGB] }

// measured returns the table of all that the probes found.
func measured(got *results) string {
	lines := [][]string{{"measured", "median (quartiles)"}}
	rounds := got.rounds[0]
	for _, p := range got.probes {
		var parts []string
		for _, name := range slices.Sorted(maps.Keys(rounds[0][p.name])) {
			parts = append(parts, fmt.Sprintf("%s: %s", name, spreadOf(each(rounds, figure{p.name, name}.in))))
		}
		if got.missing[p.name] == "" {
			lines = append(lines, []string{p.name, strings.Join(parts, "; ")})
		}
	}
	return align(lines)
}

// overRocketMQ returns the short table of what applications see. A star marks a missed goal.
func overRocketMQ(got *results) string {
	lines := [][]string{{"over RocketMQ " + proxyVersion + " (* misses its goal)", "rate", "p50", "p99", "server CPU"}}
	has := func(name string) bool {
		return got.missing[name] == "" && slices.ContainsFunc(got.probes, func(p probe) bool { return p.name == name })
	}
	for _, server := range []string{toBroker, toServices} {
		for _, l := range loads {
			if !has(l.at(server)) || !has(l.at(toRocketMQ)) {
				continue
			}
			line := []string{l.at(server), "", "", "", ""}
			for i, name := range []string{perSecond, p50, p99, cpuEach} {
				if r := l.over(server, name); r.of.in(got.rounds[0][0]) != 0 {
					line[1+i] = r.starred(got.rounds[0])
				}
			}
			lines = append(lines, line)
		}
	}
	return align(lines)
}

// inProduction returns the short table of the rows production: one line for each rate, each other goal, and
// each figure of a steady load.
func inProduction(chosen []row, got *results) string {
	lines := [][]string{{"over RocketMQ " + proxyVersion + " (* misses its goal)", "RocketMQ", toBroker, toServices}}
	for _, r := range chosen {
		hasGoal := func(form row) bool { return form.beside == r.beside && form.goal != 0 }
		shown := slices.ContainsFunc(chosen, hasGoal) || r.beside.name == perSecond ||
			strings.Contains(r.beside.probe, steadyLoad+", ")
		if r.id != productionID || r.overProxy() || !shown || !got.hasBoth(r) {
			continue
		}
		load, server, _ := strings.Cut(r.of.probe, ", ")
		if what := load + ": " + r.of.name; lines[len(lines)-1][0] != what {
			lines = append(lines, []string{what, median(got.rounds[0], r.beside), "", ""})
		}
		lines[len(lines)-1][slices.Index(lines[0], server)] = r.starred(got.rounds[0])
	}
	return align(lines)
}

// overSeparateProxy returns the short table of the separate services beside RocketMQ with its separate proxy.
func overSeparateProxy(chosen []row, got *results) string {
	lines := [][]string{{"over RocketMQ " + proxyVersion + " with its separate proxy", "RocketMQ", toServices}}
	for _, r := range chosen {
		if load, _, _ := strings.Cut(r.of.probe, ", "); r.overProxy() && got.hasBoth(r) {
			rounds := got.rounds[0]
			lines = append(lines, []string{load + ": " + r.of.name, median(rounds, r.beside), r.starred(rounds)})
		}
	}
	return align(lines)
}

// hasBoth reports whether neither probe of a row was left out.
func (got *results) hasBoth(r row) bool {
	return got.missing[r.of.probe] == "" && got.missing[r.beside.probe] == ""
}

// starred returns the row's ratio, with a star if it misses its goal.
func (r row) starred(rounds []round) string {
	ratio := spreadOf(each(rounds, r.value))
	if r.goal.met(r, ratio.median) == "no" {
		return ratio.String() + " *"
	}
	return ratio.String()
}

// align returns lines, the first of which is the head, as a table of Markdown that is readable as it is. An empty line
// comes before it. A table that has only its head is left out.
func align(lines [][]string) string {
	if len(lines) == 1 {
		return ""
	}
	widths := make([]int, len(lines[0]))
	for _, line := range lines {
		for i, cell := range line {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	var b strings.Builder
	b.WriteString("\n")
	for n, line := range lines {
		for i, cell := range line {
			fmt.Fprintf(&b, "| %-*s ", widths[i], cell)
		}
		b.WriteString("|\n")
		if n == 0 {
			for _, w := range widths {
				b.WriteString("|" + strings.Repeat("-", w+2))
			}
			b.WriteString("|\n")
		}
	}
	return b.String()
}

// machine says what the numbers depend on.
func machine(s settings) string {
	congestion := s.congestion
	if congestion == "" {
		b, err := os.ReadFile("/proc/sys/net/ipv4/tcp_congestion_control")
		congestion = strings.TrimSpace(string(b))
		if err != nil {
			congestion = "unknown"
		}
	}
	medium := "on a disk"
	if inMemory(s.disk) {
		medium = "IN MEMORY"
	}
	security := ""
	if s.secure {
		security = ", with TLS and rights"
	}
	return fmt.Sprintf("%d CPUs, %s, congestion control %s, files %s in %s%s",
		runtime.NumCPU(), runtime.Version(), congestion, medium, s.disk, security)
}
