package service

import (
	"fmt"
	"log/slog"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Deriver sets the keys of a configuration that follow from others.
type Deriver struct{ s *settings }

// note is something about a configuration that its user should know.
type note struct {
	level slog.Level
	text  string
}

// Properties returns the lines of the file that are no keys of the service. ok says that it is a file of properties.
func (d Deriver) Properties() (rest []Property, ok bool) { return d.s.properties, d.s.isProperties }

// IsSet reports whether a key has got a value, from the user or from d.
func (d Deriver) IsSet(key string) bool { return d.s.sources[key] != "" }

// Set gives key a value. Errors and -print-config name source as its place.
func (d Deriver) Set(key string, value any, source string) {
	text := fmt.Sprint(value)
	if list, ok := value.([]string); ok {
		text = strings.Join(list, ",")
	}
	d.s.setText(d.s.byKey[key], text, source)
}

// Default gives key a value that follows from another key, unless it has one.
func (d Deriver) Default(key string, value any, from string) {
	if !d.IsSet(key) {
		d.s.follows[key] = from
		d.Set(key, value, "from "+from)
	}
}

// Inherit gives each of keys the value of the key from, if that has one.
func (d Deriver) Inherit(from string, keys ...string) {
	for _, key := range keys {
		if d.IsSet(key) {
			continue
		}
		d.s.follows[key] = from
		if !d.IsSet(from) {
			continue
		}
		if to, value := d.s.byKey[key].v, d.s.byKey[from].v; to.Type() == value.Type() {
			to.Set(value)
			d.s.sources[key] = d.s.sources[from]
		} else {
			d.Set(key, value.Interface(), d.s.sources[from])
		}
	}
}

// At returns e as an error about the value that stands at source.
func At(source string, e *errdefs.Error) error { return e.With(sourceKey, source) }

// Note has a line logged at the start, and printed by -check-config and -print-config.
func (d Deriver) Note(level slog.Level, format string, args ...any) {
	d.s.notes = append(d.s.notes, note{level, fmt.Sprintf(format, args...)})
}
