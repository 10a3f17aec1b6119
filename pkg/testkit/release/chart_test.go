package release

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/tandemlog/tandem/pkg/testkit"
)

// TestChart compares the values of the Helm chart: their defaults, and the names, types and choices of its schema,
// by which Helm refuses a user's file.
func TestChart(t *testing.T) {
	var values any
	var root schema
	for name, into := range map[string]any{"values.yaml": &values, "values.schema.json": &root} {
		text, err := os.ReadFile(filepath.Join(testkit.ModuleRoot(t), "deploy", "helm", name))
		if err == nil {
			err = yaml.Unmarshal(text, into)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	Keep(t, "chart", "default ", defaults("", values))
	Keep(t, "chart", "value ", root.accepted("", root.Definitions))
}

// defaults returns a line for each single value at or below path.
func defaults(path string, value any) (lines []string) {
	switch value := value.(type) {
	case map[string]any:
		for key, v := range value {
			lines = append(lines, defaults(path+"."+key, v)...)
		}
	case []any:
		for i, v := range value {
			lines = append(lines, defaults(fmt.Sprintf("%s[%d]", path, i), v)...)
		}
	case nil:
		lines = append(lines, "default "+path+" = null")
	default:
		lines = append(lines, fmt.Sprintf("default %s = %q", path, fmt.Sprint(value)))
	}
	return lines
}

// schema is the part of JSON Schema that names values. Bounds and patterns are left out, as they may be widened.
type schema struct {
	Ref           string             `yaml:"$ref"`
	AllOf         []*schema          `yaml:"allOf"`
	Type          any                `yaml:"type"` // one, or a list
	Enum          []any              `yaml:"enum"`
	Items         *schema            `yaml:"items"`
	Properties    map[string]*schema `yaml:"properties"`
	PropertyNames *schema            `yaml:"propertyNames"`
	Definitions   map[string]*schema `yaml:"definitions"`
}

// accepted returns a line for each type and each choice that s allows at or below path.
func (s *schema) accepted(path string, definitions map[string]*schema) (lines []string) {
	if s == nil {
		return nil
	}
	types, _ := s.Type.([]any)
	if one, ok := s.Type.(string); ok {
		types = []any{one}
	}
	for _, kind := range types {
		lines = append(lines, fmt.Sprintf("value %s of type %v", cmp.Or(path, "."), kind))
	}
	for _, choice := range s.Enum {
		lines = append(lines, fmt.Sprintf("value %s may be %v", path, choice))
	}
	for _, part := range append(s.AllOf, definitions[strings.TrimPrefix(s.Ref, "#/definitions/")]) {
		lines = append(lines, part.accepted(path, definitions)...)
	}
	for key, property := range s.Properties {
		lines = append(lines, property.accepted(path+"."+key, definitions)...)
	}
	lines = append(lines, s.PropertyNames.accepted(path+".KEY", definitions)...)
	return append(lines, s.Items.accepted(path+"[]", definitions)...)
}
