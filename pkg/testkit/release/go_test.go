package release

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
)

const module = "github.com/tandemlog/tandem/"

var importable = regexp.MustCompile("^" + module + `(pkg/.*|services/\w+/\w+test)$`)

// TestGoNames compares the declarations of the Go names that the manual shows. Each function, type, field, method,
// constant and variable is a line, so a name that the list lacks may change freely. The types of gen/ are left to
// `buf breaking`.
func TestGoNames(t *testing.T) {
	files := compile(t, "./pkg/client/...", "./services/broker/brokertest", "./services/ledger/ledgertest")
	packages := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) {
		return os.Open(files[path])
	})
	var have []string
	for path := range files {
		if !importable.MatchString(path) {
			continue
		}
		// go test does not see what go list reads, and would reuse its result after a change of the package.
		_, err := os.ReadDir(filepath.Join(testkit.ModuleRoot(t), strings.TrimPrefix(path, module)))
		testkit.Must(t, err)
		pkg, err := packages.Import(path)
		testkit.Must(t, err)
		for _, name := range pkg.Scope().Names() {
			if token.IsExported(name) {
				have = append(have, declarations(pkg.Scope().Lookup(name))...)
			}
		}
	}
	Keep(t, "go", "", have)
}

// compile returns the compiler's file for each of the packages and of their dependencies, by import path.
func compile(t *testing.T, patterns ...string) map[string]string {
	args := append([]string{"list", "-deps", "-export", "-f", "{{.ImportPath}} {{.Export}}"}, patterns...)
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir, cmd.Stderr = testkit.ModuleRoot(t), t.Output()
	out, err := cmd.Output()
	testkit.Must(t, err)
	files := map[string]string{}
	for line := range strings.Lines(string(out)) {
		path, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		files[path] = file
	}
	return files
}

// declarations returns the lines of a name that a package exports.
func declarations(object types.Object) []string {
	name := shortPath(object.Pkg()) + "." + object.Name()
	switch object := object.(type) {
	case *types.Const:
		return []string{fmt.Sprintf("%s const %s = %s", name, typeText(object.Type()), object.Val().ExactString())}
	case *types.Var:
		return []string{name + " var " + typeText(object.Type())}
	case *types.TypeName:
		if object.IsAlias() {
			return []string{name + " type = " + typeText(types.Unalias(object.Type()))}
		}
		return append(typeAndFields(name, object.Type()), methods(name, object.Type())...)
	default:
		return []string{name + " " + typeText(object.Type())}
	}
}

func typeAndFields(name string, named types.Type) (lines []string) {
	switch shape := named.Underlying().(type) {
	case *types.Struct:
		for field := range shape.Fields() {
			if field.Exported() {
				lines = append(lines, name+"."+field.Name()+" field "+typeText(field.Type()))
			}
		}
		return append(lines, name+" type struct")
	case *types.Interface:
		// A further method breaks the implementations of users, so the type's line names them all.
		var all []string
		for method := range shape.Methods() {
			all = append(all, method.Name())
		}
		return []string{name + " type interface{" + strings.Join(all, ", ") + "}"}
	default:
		return []string{name + " type " + typeText(shape)}
	}
}

// methods includes the promoted methods, and marks those that need a pointer.
func methods(name string, named types.Type) (lines []string) {
	add := func(receiver types.Type, kind string, except *types.MethodSet) {
		for method := range types.NewMethodSet(receiver).Methods() {
			if m := method.Obj(); m.Exported() && except.Lookup(m.Pkg(), m.Name()) == nil {
				lines = append(lines, name+"."+m.Name()+kind+typeText(m.Type()))
			}
		}
	}
	add(named, " method ", &types.MethodSet{})
	add(types.NewPointer(named), " *method ", types.NewMethodSet(named))
	return lines
}

// typeText leaves out the names of parameters, on which no caller depends.
func typeText(t types.Type) string {
	signature, ok := t.(*types.Signature)
	if !ok {
		return types.TypeString(t, shortPath)
	}
	text := "func(" + tupleText(signature.Params())
	if signature.Variadic() {
		text += "..."
	}
	if signature.Results().Len() > 0 {
		text += ") (" + tupleText(signature.Results())
	}
	return text + ")"
}

func tupleText(tuple *types.Tuple) string {
	var texts []string
	for v := range tuple.Variables() {
		texts = append(texts, typeText(v.Type()))
	}
	return strings.Join(texts, ", ")
}

func shortPath(pkg *types.Package) string { return strings.TrimPrefix(pkg.Path(), module) }
