package service

import (
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/magiconair/properties"
)

// Property is a line of a file in the syntax of Java's properties.
type Property struct {
	Key, Value string // without blanks around them
	Source     string // file:line
}

// beginsWithProperty matches a text whose first line that is no comment is key=value.
var beginsWithProperty = regexp.MustCompile(`^(\s*[#!].*\n)*\s*[\w.]+[ \t]*=`)

// isProperties goes by the file's name, and by its text where the name says nothing: "key: value" is valid in both.
func isProperties(file, text string) bool {
	switch strings.ToLower(filepath.Ext(file)) {
	case ".conf", ".properties":
		return true
	case ".yaml", ".yml":
		return false
	}
	return beginsWithProperty.MatchString(text)
}

// loadProperties sets the keys that the service has, and keeps the others for Derive.
func (s *settings) loadProperties(file, text string) {
	s.isProperties = true
	for _, p := range s.parseProperties(file, text) {
		p.Value = s.meantValue(p)
		section, _, _ := strings.Cut(p.Key, ".")
		switch f := s.byKey[p.Key]; {
		case f != nil && p.Value == "" && isList(f.v.Type()): // the entries of a YAML list would pass for other keys
			s.fail(ErrBadValue.WithMsg("has no value").WithRemedy("write %s=a,b", p.Key), p.Key, p.Source)
		case f != nil:
			s.setText(f, p.Value, p.Source)
		case slices.ContainsFunc(s.root, func(f *field) bool { return f.name == section }):
			s.unknown(p.Key, p.Source)
		default:
			s.properties = append(s.properties, p)
		}
	}
}

var (
	// decorated matches a value with the quotes around it and the comment after it, if it has such.
	decorated = regexp.MustCompile(`(?s)^(?:"([^"]*)"|'([^']*)'|([^#]*?))\s*(?:#.*)?$`)
	// freeText matches the keys of paths and secrets, in which any character can be meant.
	freeText = regexp.MustCompile(`(?i)path|password|secret|credentials|(dir|file|home|key)$`)
	// percent matches the keys that count in percent.
	percent = regexp.MustCompile(`(^|\.)disk\w+Ratio$`)
)

// meantValue returns a value without its quotes, its comment and its percent sign. To Java these are part of the value,
// so a path or a secret keeps them, and either choice gets a note. No note has the value.
func (s *settings) meantValue(p Property) string {
	value := strings.Join(decorated.FindStringSubmatch(p.Value)[1:], "")
	if percent.MatchString(p.Key) {
		value = strings.TrimSpace(strings.TrimSuffix(value, "%"))
	}
	if value == p.Value {
		return value
	}
	text := "is read without its comment, quotes or percent sign; RocketMQ keeps them, and may have used another value"
	if freeText.MatchString(p.Key) {
		value, text = p.Value, "keeps its # or quotes, as in RocketMQ; remove them unless they are part of the value"
	}
	s.notes = append(s.notes, note{slog.LevelWarn, fmt.Sprintf("%s: %+q %s", p.Source, p.Key, text)})
	return value
}

// parseProperties returns the last line of each key, as Java does. The library knows no line numbers, so it is given
// one property at a time.
func (s *settings) parseProperties(file, text string) (all []Property) {
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); i++ {
		source, entry := fmt.Sprintf("%s:%d", file, i+1), strings.TrimSpace(lines[i])
		if entry == "" || strings.ContainsAny(entry[:1], "#!=:") { // a comment, or a line without a key
			continue
		}
		var joined strings.Builder
		for entry = strings.TrimLeftFunc(lines[i], unicode.IsSpace); continues(entry) && i+1 < len(lines); {
			joined.WriteString(entry[:len(entry)-1])
			i++
			entry = strings.TrimLeft(lines[i], " \t\f")
		}
		joined.WriteString(entry)
		p, err := parseProperty(joined.String())
		if err != nil {
			s.fail(ErrConfigFile.WithMsg("not a valid property: %s", err).WithRemedy(`write / or \\ for \`), "", source)
			continue
		}
		p.Source = source
		if p.Key != "" {
			all = append(all, p)
		}
	}
	last := map[string]string{}
	for _, p := range all {
		last[p.Key] = p.Source
	}
	return slices.DeleteFunc(all, func(p Property) bool { return last[p.Key] != p.Source })
}

// continues reports whether a line ends with a backslash that no other one escapes.
func continues(line string) bool { return (len(line)-len(strings.TrimRight(line, `\`)))%2 == 1 }

func parseProperty(line string) (p Property, err error) {
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	if !utf8.ValidString(line) {
		loader.Encoding = properties.ISO_8859_1
	}
	if continues(line) { // at the end of the file
		line = line[:len(line)-1]
	}
	parsed, err := loader.LoadBytes([]byte(line))
	if err != nil {
		return p, errors.New(strings.TrimPrefix(err.Error(), "properties: Line 1: "))
	}
	for key, value := range parsed.Map() {
		p = Property{Key: strings.TrimSpace(key), Value: strings.TrimSpace(value)}
	}
	return p, nil
}
