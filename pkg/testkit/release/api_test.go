package release

import (
	"fmt"
	"go/importer"
	"go/token"
	"go/types"
	"io"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// public matches the objects that programs use: all of pkg/client and the packages below it, what these hand out of
// others, and what makes credentials and tells why they were refused.
var public = regexp.MustCompile(`^pkg/(client[./]|(errdefs|grpcx)\.|rights\.(Err|Keys$)|` +
	`grpcx/authz\.(Account|Root|ReadKeys|ErrOff|ErrQuota)$)`)

// TestAPI compares what other modules can import, as the compiler sees it.
func TestAPI(t *testing.T) {
	const module = "github.com/tandemlog/tandem/"
	out, err := exec.CommandContext(t.Context(), "go", "list", "-export", "-deps", "-f", "{{.ImportPath}} {{.Export}}",
		module+"pkg/client/...", module+"pkg/grpcx/authz").Output()
	if err != nil {
		t.Fatal(err)
	}
	compiled := map[string]string{}
	for line := range strings.Lines(string(out)) {
		name, file, _ := strings.Cut(strings.TrimSpace(line), " ")
		compiled[name] = file
	}
	imports := importer.ForCompiler(token.NewFileSet(), "gc", func(path string) (io.ReadCloser, error) { return os.Open(compiled[path]) })
	api := writer(func(p *types.Package) string { return strings.TrimPrefix(p.Path(), module) })
	var have []string
	for path := range compiled {
		name := strings.TrimPrefix(path, module)
		if strings.Contains(name, "/internal/") || !strings.HasPrefix(name, "pkg/") {
			continue
		}
		pkg, err := imports.Import(path)
		if err != nil {
			t.Fatal(err)
		}
		for _, member := range pkg.Scope().Names() {
			if obj := pkg.Scope().Lookup(member); obj.Exported() && public.MatchString(name+"."+member) {
				have = append(have, api.object(obj)...)
			}
		}
	}
	Keep(t, "api", "", have)
}

// writer writes objects of packages that have these names.
type writer types.Qualifier

func (w writer) text(t types.Type) string { return types.TypeString(unnamed(t), types.Qualifier(w)) }

// unnamed takes the names of parameters away: no caller depends on them.
func unnamed(t types.Type) types.Type {
	sig, ok := t.(*types.Signature)
	if !ok {
		return t
	}
	tuple := func(of *types.Tuple) *types.Tuple {
		var vars []*types.Var
		for v := range of.Variables() {
			vars = append(vars, types.NewParam(token.NoPos, nil, "", unnamed(v.Type())))
		}
		return types.NewTuple(vars...)
	}
	return types.NewSignatureType(nil, nil, nil, tuple(sig.Params()), tuple(sig.Results()), sig.Variadic())
}

// object writes an object, and below a type its exported fields and methods, one a line.
func (w writer) object(obj types.Object) []string {
	name := w(obj.Pkg()) + "." + obj.Name()
	switch obj := obj.(type) {
	case *types.Const:
		return []string{fmt.Sprintf("const %s %s = %s", name, w.text(obj.Type()), obj.Val().ExactString())}
	case *types.TypeName:
		return w.typeName(name, obj)
	}
	return []string{name + " " + w.text(obj.Type())}
}

func (w writer) typeName(name string, obj *types.TypeName) (lines []string) {
	if obj.IsAlias() {
		return []string{"type " + name + " = " + w.text(types.Unalias(obj.Type()))}
	}
	switch under := obj.Type().Underlying().(type) {
	case *types.Struct:
		lines = append(lines, "type "+name+" struct")
		for f := range under.Fields() {
			if f.Exported() {
				lines = append(lines, "field "+name+"."+f.Name()+" "+w.text(f.Type()))
			}
		}
	case *types.Interface: // one method more is a break for who implements it
		lines = append(lines, fmt.Sprintf("type %s interface of %d methods", name, under.NumMethods()))
	default:
		lines = append(lines, "type "+name+" "+w.text(under))
	}
	for _, of := range []types.Type{obj.Type(), types.NewPointer(obj.Type())} {
		for m := range types.NewMethodSet(of).Methods() {
			if m.Obj().Exported() {
				lines = append(lines, "method ("+w.text(of)+") "+m.Obj().Name()+" "+w.text(m.Type()))
			}
		}
	}
	return lines
}
