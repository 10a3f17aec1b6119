package judge

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"testing"
)

// eachNode calls visit with every node of the Go files that match the patterns. Comments are left out.
func eachNode(t *testing.T, visit func(ast.Node), patterns ...string) {
	t.Helper()
	for _, pattern := range patterns {
		names, err := filepath.Glob(pattern)
		if len(names) == 0 {
			t.Fatalf("no file matches %s: %v", pattern, err)
		}
		for _, name := range names {
			file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for node := range ast.Preorder(file) {
				visit(node)
			}
		}
	}
}

// The checks that have to ask a cluster are made by the simulation, so its tests count too.
func TestEachCheckHasAHistoryThatFailsIt(t *testing.T) {
	expected, fields := map[string]bool{}, map[*ast.Ident]bool{}
	eachNode(t, func(node ast.Node) {
		switch n := node.(type) {
		case *ast.SelectorExpr:
			fields[n.Sel] = fmt.Sprint(n.X) != "judge"
		case *ast.Ident:
			expected[n.Name] = expected[n.Name] || !fields[n]
		}
	}, "*_test.go", "../../sim/*_test.go")
	checks := 0
	eachNode(t, func(node ast.Node) {
		if spec, ok := node.(*ast.ValueSpec); ok && fmt.Sprint(spec.Type) == "Check" && len(spec.Values) > 0 {
			checks++
			if name := spec.Names[0].Name; !expected[name] {
				t.Errorf("no test expects a finding of the check %s; add a history that fails it", name)
			}
		}
	}, "*.go")
	if checks == 0 {
		t.Error("no check was found")
	}
}
