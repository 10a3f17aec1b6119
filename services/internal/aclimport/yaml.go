package aclimport

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/textfile"
)

const (
	// MaxFile bounds a plain_acl.yml, bytes.
	MaxFile = 4 << 20

	maxErrors = 20
	maxValues = 1 << 20 // that are read; aliases can make these many more than the file has
	maxDepth  = 8
)

// ErrFile is a place in a file that cannot be imported. Its message begins with the file's name and the line.
var ErrFile = errdefs.New(errdefs.FailedPrecondition, "ACL_FILE_REFUSED", "the file cannot be imported")

// value is a scalar, a list or a mapping of a YAML file. Scalars keep their text, as decoding would change 0123.
type value struct {
	line     int
	text     string
	quoted   bool
	isScalar bool
	isList   bool
	items    []*value // of a list; of a mapping its keys and values in turn
}

// empty reports whether nothing was written, or YAML's null.
func (v *value) empty() bool {
	return v.isScalar && (v.text == "" || !v.quoted && (v.text == "~" || strings.EqualFold(v.text, "null")))
}

// reader collects the errors of one file.
type reader struct {
	name    string
	errs    []error
	anchors map[string]*value
	values  int
	text    string // of the file

	ignoresUnknownKeys bool
}

func (r *reader) fail(line int, remedy, format string, args ...any) {
	if len(r.errs) < maxErrors {
		what := fmt.Sprintf(format, args...)
		r.errs = append(r.errs, ErrFile.WithMsg("%s:%d: %s", r.name, line, what).WithRemedy("%s", remedy))
	}
}

var trailingBlanks = regexp.MustCompile(`(?m)[ \t]+$`)

// parse returns the file's only document, or nil after an error.
func (r *reader) parse(data []byte) (root *value) {
	const remedy = "indent with spaces, write each key once, and put values with special characters in quotes"
	if len(data) > MaxFile {
		r.fail(1, "split it, and import each part", "the file has more than %d bytes", MaxFile)
		return nil
	}
	defer func() {
		if recover() != nil { // the parser fails so on some broken files
			root = nil
			r.fail(1, remedy, "the file is not valid YAML")
		}
	}()
	var err error
	if r.text, err = textfile.Decode(data); err != nil {
		r.errs = append(r.errs, ErrFile.WithMsg("%s:1: the file cannot be read", r.name).Wrap(err))
		return nil
	}
	file, err := parser.ParseBytes([]byte(trailingBlanks.ReplaceAllString(r.text, "")), 0)
	if err != nil { // its text quotes the lines around, secrets too
		line := 1
		if at := yaml.Error(nil); errors.As(err, &at) && at.GetToken() != nil {
			line = at.GetToken().Position.Line
		}
		r.fail(line, remedy, "this line is not valid YAML")
		return nil
	}
	r.anchors = map[string]*value{}
	for _, doc := range file.Docs {
		if _, directive := doc.Body.(*ast.DirectiveNode); directive || doc.Body == nil {
			continue
		}
		switch v := r.convert(doc.Body, 0); {
		case v.empty():
		case root != nil:
			r.fail(v.line, "import each document as a file of its own", "a second YAML document begins")
		default:
			root = v
		}
	}
	if len(r.errs) > 0 {
		return nil
	}
	if root == nil {
		return &value{line: 1}
	}
	return root
}

func (r *reader) convert(node ast.Node, depth int) *value {
	v := &value{line: node.GetToken().Position.Line}
	if depth > maxDepth {
		r.fail(v.line, "compare it with RocketMQ's conf/plain_acl.yml", "the values are nested too deeply")
		return v
	}
	switch n := node.(type) {
	case *ast.AnchorNode:
		v = r.convert(n.Value, depth)
		r.anchors[n.Name.GetToken().Value] = v
	case *ast.AliasNode:
		if known := r.anchors[n.Value.GetToken().Value]; known != nil {
			return known
		}
		r.fail(v.line, "put the value in quotes",
			"a value begins with *, which YAML reads as a reference to an unknown anchor")
	case *ast.TagNode:
		// A broker that saves the file may name Java's classes. Any other tag is a value that begins with "!".
		v = r.convert(n.Value, depth)
		if n.Start.Value == "!!str" {
			v.quoted = true
		} else if v.isScalar {
			r.fail(v.line, "put the value in quotes", "a value begins with !, which YAML reads as a tag")
		}
	case *ast.SequenceNode:
		v.isList = true
		for _, item := range n.Values {
			v.items = append(v.items, r.convert(item, depth+1))
		}
	case *ast.MappingNode:
		for _, pair := range n.Values {
			v.items = append(v.items, r.convert(pair.Key, depth+1), r.convert(pair.Value, depth+1))
		}
	case *ast.MappingValueNode:
		v.items = []*value{r.convert(n.Key, depth+1), r.convert(n.Value, depth+1)}
	case *ast.LiteralNode:
		v.isScalar, v.quoted, v.text = true, true, n.Value.Value
	case *ast.NullNode:
		v.isScalar = true
	default:
		t := node.GetToken()
		v.isScalar, v.text = true, t.Value
		v.quoted = t.Type == token.SingleQuoteType || t.Type == token.DoubleQuoteType
	}
	return v
}

// fields returns the values of a mapping by these keys. As in RocketMQ, the case of a key does not count.
func (r *reader) fields(v *value, what string, keys ...string) map[string]*value {
	found := map[string]*value{}
	remedy := "the keys of " + what + " are " + strings.Join(keys, ", ")
	if v.isScalar || v.isList {
		r.fail(v.line, remedy, "%s is expected here", what)
		return nil
	}
	for i := 0; i < len(v.items); i += 2 {
		key, known := v.items[i], ""
		for _, k := range keys {
			if strings.EqualFold(key.text, k) {
				known = k
			}
		}
		switch {
		case known == "" && r.ignoresUnknownKeys:
		case known == "": // it is not quoted: a line that lacks a space would show its secret
			r.fail(key.line, remedy, "the key is unknown")
		case found[known] != nil:
			r.fail(key.line, "keep one", "%s is there twice", known)
		default:
			found[known] = v.items[i+1]
		}
	}
	return found
}

// list returns the items of a list that may be missing. A single scalar is a list of one.
func (r *reader) list(v *value, key string) []*value {
	switch {
	case v == nil || v.empty():
		return nil
	case v.isScalar:
		return []*value{v}
	case !v.isList:
		r.fail(v.line, `begin each item with "- "`, "%s is not a list", key)
		return nil
	}
	r.values += len(v.items)
	if r.values > maxValues {
		r.fail(v.line, "split the file, and import each part", "the lists have more than %d items in all", maxValues)
		return nil
	}
	return v.items
}

var (
	decimal = regexp.MustCompile(`^(0|-?[1-9][0-9]*)$`)
	// notText are the plain scalars that YAML 1.1, which RocketMQ reads, takes for numbers, dates and booleans.
	notText = regexp.MustCompile(`^([-+]?(0x[0-9a-fA-F_]+|0b[01_]+|[0-9][0-9_]*(:[0-5]?[0-9])+|` +
		`([0-9][0-9_]*\.?[0-9_]*|\.[0-9][0-9_]*)([eE][-+]?[0-9]+)?)|[0-9]{4}-[0-9]{2}-[0-9]{2}|(?i:yes|no|on|off)|` +
		`True|TRUE|False|FALSE|[-+]?\.(inf|Inf|INF)|\.(nan|NaN|NAN))$`)
)

// changedByYAML reports whether RocketMQ gets another text than the one that is written.
func (v *value) changedByYAML() bool {
	return !v.quoted && notText.MatchString(v.text) && !decimal.MatchString(v.text)
}
