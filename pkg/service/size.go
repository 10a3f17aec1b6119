package service

import (
	"fmt"
	"log/slog"
	"reflect"
	"regexp"

	"github.com/tandemlog/tandem/pkg/units"
)

// Size is a number of bytes, written as 512, 32KiB, 700Gi or 1.5TiB.
type Size int64

// String returns the size in the largest unit that divides it.
func (s Size) String() string { return units.FormatSize(int64(s)) }

// MarshalText implements encoding.TextMarshaler.
func (s Size) MarshalText() ([]byte, error) { return []byte(s.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (s *Size) UnmarshalText(text []byte) error {
	n, err := units.ParseSize(string(text))
	if err == nil {
		*s = Size(n)
	}
	return err
}

// maybeDecimal matches a size whose unit is a power of 1000 to some programs.
var maybeDecimal = regexp.MustCompile(`(?i)[KMGTP]B?\s*$`)

// noteBinaryUnit says how a size such as 700GB was read, because a disk of 700 GB holds less than that.
func (s *settings) noteBinaryUnit(v reflect.Value, text, source string) {
	if size, ok := v.Interface().(Size); ok && maybeDecimal.MatchString(text) {
		what := fmt.Sprintf("%s: %s is read as %v, because each unit is a power of 1024", source, text, size)
		s.notes = append(s.notes, note{slog.LevelInfo, what})
	}
}
