package release

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
)

// TestReasons finds the reasons in the sources: what errdefs makes errors with, and constants and fields that are called reason, and words that are
// passed on.
func TestReasons(t *testing.T) {
	reason := regexp.MustCompile(`^[A-Z][A-Z0-9]*(_[A-Z0-9]+)*$`)
	var have []string
	add := func(e ast.Expr) {
		if lit, ok := e.(*ast.BasicLit); ok && lit.Kind == token.STRING {
			if s, err := strconv.Unquote(lit.Value); err == nil && reason.MatchString(s) {
				have = append(have, s)
			}
		}
	}
	each := func(es []ast.Expr) {
		for _, e := range es {
			add(e)
		}
	}
	named := func(name string) bool { return strings.Contains(strings.ToLower(name), "reason") }
	visit := func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.ValueSpec:
			for i, v := range n.Values {
				if named(n.Names[i].Name) {
					add(v)
				}
			}
		case *ast.KeyValueExpr:
			if key, ok := n.Key.(*ast.Ident); ok && named(key.Name) {
				add(n.Value)
			}
		case *ast.CallExpr:
			each(n.Args)
		case *ast.ReturnStmt:
			each(n.Results)
		case *ast.AssignStmt:
			each(n.Rhs)
		}
		return true
	}
	root := testkit.ModuleRoot(t)
	for _, dir := range []string{"pkg", "services"} {
		err := filepath.WalkDir(filepath.Join(root, dir), func(name string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
				return err
			}
			f, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
			if err == nil {
				ast.Inspect(f, visit)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	Keep(t, "reasons", "", have)
}
