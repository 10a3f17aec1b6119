package service

import (
	"cmp"
	"encoding"
	"fmt"
	"io"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/tandemlog/tandem/pkg/telemetry"
)

// docsOf adds the keys of Common to docs.
func docsOf(docs map[string]string) map[string]string {
	all := maps.Clone(docs)
	all["shutdownTimeout"] = cmp.Or(docs["shutdownTimeout"],
		"How long the process may take to stop. 0 means 9s, which is below the 10s after which container engines "+
			"kill a process.")
	for key, doc := range telemetry.Docs {
		all["telemetry."+key] = doc
	}
	return all
}

// Undocumented returns the keys of a configuration that docs says nothing of, and those that only docs has.
func Undocumented(cfg any, docs map[string]string) (keys []string, err error) {
	s, err := newSettings(cfg)
	all := docsOf(docs)
	for _, key := range s.keys {
		if all[key] == "" {
			keys = append(keys, key)
		}
		delete(all, key)
	}
	return slices.AppendSeq(keys, maps.Keys(all)), err
}

// Keys lists the keys of a service's configuration, each with its type, its value and its variable.
func Keys(service string, cfg any) (lines []string, err error) {
	s, err := newSettings(cfg)
	if err != nil {
		return nil, err
	}
	leaves(s.root, func(f *field) {
		kind := cmp.Or(f.v.Type().Name(), f.v.Type().String())
		if f.v.Type() == reflect.TypeFor[Size]() {
			kind = "Bytes" // what the value is, not what the type is called
		}
		lines = append(lines, fmt.Sprintf("key %s %s = %v, variable %s%s", f.key, kind, plain(f.v), envPrefix(service), envName(f.key)))
	})
	return lines, nil
}

// print writes the configuration as YAML that load reads back, with the source of each value that is not a default, and what each
// key means.
func (s *settings) print(w io.Writer) error {
	for _, n := range s.notes {
		if _, err := fmt.Fprintf(w, "# %s\n", n.text); err != nil {
			return err
		}
	}
	return s.printFields(w, s.root, "")
}

func (s *settings) printFields(w io.Writer, fields []*field, indent string) error {
	for _, f := range fields {
		if f.sub != nil {
			if _, err := fmt.Fprintf(w, "%s%s:\n", indent, f.name); err != nil {
				return err
			}
			if err := s.printFields(w, f.sub, indent+"  "); err != nil {
				return err
			}
			continue
		}
		text, err := yaml.MarshalWithOptions(withoutCredentials(f.name, plain(f.v)), yaml.Flow(true))
		if err != nil {
			return fmt.Errorf("write %s: %w", f.key, err)
		}
		source, doc := "", s.docs[f.key]
		if doc != "" {
			doc = wrap(doc, indent+"# ", indent+"# ")
		}
		if from := s.sources[f.key]; from != "" {
			source = "  # " + from
		}
		line := f.name + ": " + strings.TrimSpace(string(text))
		if f.key == hideNamesKey && source == "" { // A copy must not ask for names once ACLs are enforced.
			line = "# " + line
		}
		if _, err := fmt.Fprintf(w, "%s%s%s%s\n", doc, indent, line, source); err != nil {
			return err
		}
	}
	return nil
}

// These match what can be a secret in a URL: its user with the password, and some parameters of its query.
var (
	urlUser      = regexp.MustCompile(`^(\w+://)?[^/].*@`)
	urlParameter = regexp.MustCompile(`(?i)([?&][^=&]*(?:key|token|secret|password|signature)[^=&]*=)[^&]*`)
)

// withoutCredentials hides the secrets in the value of a key that takes a URL.
func withoutCredentials(key string, value any) any {
	url, isText := value.(string)
	if !isText || key != "endpoint" && key != "url" || strings.HasPrefix(url, "file://") {
		return value
	}
	return urlParameter.ReplaceAllString(urlUser.ReplaceAllString(url, "${1}xxxxx@"), "${1}xxxxx")
}

// textWidth is the number of columns that -help and -print-config fill.
const textWidth = 100

// wrap breaks text into lines. The first line begins with first, and each further line with rest.
func wrap(text, first, rest string) string {
	var b strings.Builder
	line, gap := first, ""
	for word := range strings.FieldsSeq(text) {
		if gap != "" && len(line)+len(gap)+len(word) > textWidth {
			b.WriteString(line + "\n")
			line, gap = rest, ""
		}
		line, gap = line+gap+word, " "
	}
	return b.String() + line + "\n"
}

// plain turns a value into what YAML writes as load reads it.
func plain(v reflect.Value) any {
	switch x := v.Interface().(type) {
	case time.Duration:
		return x.String()
	case encoding.TextMarshaler:
		if text, err := x.MarshalText(); err == nil {
			return string(text)
		}
	}
	if v.Kind() != reflect.Slice {
		return v.Interface()
	}
	out := make([]any, v.Len())
	for i := range out {
		out[i] = plain(v.Index(i))
	}
	return out
}
