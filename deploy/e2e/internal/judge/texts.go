package judge

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Texts returns a line for each finding of the given checks, or for each finding if no check is given.
func Texts(all []Finding, only ...Check) (lines []string) {
	for _, f := range all {
		if len(only) == 0 || slices.Contains(only, f.Check) {
			lines = append(lines, string(f.Check)+": "+f.Text)
		}
	}
	return lines
}

// Err returns the first findings as one error, or nil if there are none.
func Err(all []Finding) error {
	if len(all) == 0 {
		return nil
	}
	const most = 20
	lines := Texts(all[:min(len(all), most)])
	if len(all) > most {
		lines = append(lines, fmt.Sprintf("and %d further findings", len(all)-most))
	}
	return errors.New(strings.Join(lines, "\n"))
}

// timeOfDay prints a time as the logs of the services do.
type timeOfDay time.Time

func (t timeOfDay) String() string { return time.Time(t).Format("15:04:05.0") }
