package archtest

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"testing"
)

func TestNoFunctionOfConfigSyncReturnsLocked(t *testing.T) {
	for _, p := range loadTree(t) {
		for _, f := range p.files {
			if name := p.path + "/" + f.name; under(p.path, "services/configsync") && !f.test {
				report(t, lockedReturns(t, name, readFile(t, name)))
			}
		}
	}
}

func TestLockedReturnsAreFound(t *testing.T) {
	for body, want := range map[string]bool{
		"mu.Lock(); defer mu.Unlock(); return":                   false,
		"mu.Lock(); defer func() { mu.Unlock() }()":              false,
		"mu.Lock(); if a { mu.Unlock(); return }; mu.Unlock()":   false,
		"for a { mu.Unlock(); mu.Lock() }":                       false,
		"if l.Acquire(ctx) != nil { return }; defer l.Release()": false,
		"if err := l.Acquire(ctx); err != nil { return }":        true,
		"mu.RLock()":                                          true,
		"mu.Lock(); other.Unlock()":                           true,
		"if a { mu.Lock() }":                                  true,
		"mu.Lock(); if a { mu.Unlock() }":                     true,
		"for { g.mu.Lock(); if a { return }; g.mu.Unlock() }": true,
		"mu.Lock(); switch { case a: return }; mu.Unlock()":   true,
		"run(func() { mu.Lock() })":                           true,
	} {
		if bad := lockedReturns(t, "f.go", "package p; func f() {"+body+"}"); len(bad) > 0 != want {
			t.Errorf("%s: %q", body, bad)
		}
	}
}

// lockedReturns lists the places where a function of a file may end with a lock that it has taken.
func lockedReturns(t *testing.T, name, text string) []string {
	t.Helper()
	w := &lockWalk{files: token.NewFileSet()}
	file, err := parser.ParseFile(w.files, name, text, parser.SkipObjectResolution)
	if err != nil {
		t.Fatal(err)
	}
	for node := range ast.Preorder(file) {
		switch f := node.(type) {
		case *ast.FuncDecl:
			// The role is itself a lock, with BeginWrite and EndWrite as its two methods.
			if file.Name.Name != "role" || f.Name.Name != "BeginWrite" {
				w.leave(f.End(), w.follow(f.Body, heldLocks{}))
			}
		case *ast.FuncLit:
			w.leave(f.End(), w.follow(f.Body, heldLocks{}))
		}
	}
	return w.bad
}

// heldLocks counts how often each lock was taken and not released. It is nil after a return.
type heldLocks map[string]int

type lockWalk struct {
	files *token.FileSet
	bad   []string
}

func (w *lockWalk) leave(at token.Pos, held heldLocks) {
	for lock, count := range held {
		if count > 0 {
			w.bad = append(w.bad, fmt.Sprintf("%s returns with %s held: take a callback", w.files.Position(at), lock))
		}
	}
}

// follow returns the locks that may be held after a statement. A deferred release counts at once.
func (w *lockWalk) follow(statement ast.Stmt, held heldLocks) heldLocks {
	switch s := statement.(type) {
	case *ast.ReturnStmt:
		w.leave(s.Pos(), held)
		return nil
	case *ast.BlockStmt:
		return w.inTurn(held, s.List)
	case *ast.CaseClause:
		return w.inTurn(held, s.Body)
	case *ast.CommClause:
		return w.inTurn(held, s.Body)
	case *ast.LabeledStmt:
		return w.follow(s.Stmt, held)
	case *ast.IfStmt: // If the condition takes a lock, the body handles the failure.
		return w.anyOf(held, s.Body, s.Else).after(s.Init).after(s.Cond)
	case *ast.ForStmt:
		return w.anyOf(held, s.Body, nil)
	case *ast.RangeStmt:
		return w.anyOf(held, s.Body, nil)
	case *ast.SwitchStmt:
		return w.anyOf(held, append([]ast.Stmt{nil}, s.Body.List...)...)
	case *ast.TypeSwitchStmt:
		return w.anyOf(held, append([]ast.Stmt{nil}, s.Body.List...)...)
	case *ast.SelectStmt:
		return w.anyOf(held, s.Body.List...)
	}
	return held.after(statement)
}

func (w *lockWalk) inTurn(held heldLocks, statements []ast.Stmt) heldLocks {
	for _, s := range statements {
		held = w.follow(s, held)
	}
	return held
}

// anyOf follows branches of which one runs. A nil branch does nothing.
func (w *lockWalk) anyOf(held heldLocks, branches ...ast.Stmt) (most heldLocks) {
	for _, branch := range branches {
		after := w.follow(branch, maps.Clone(held))
		if most == nil {
			most = after
		}
		for lock, count := range after {
			most[lock] = max(most[lock], count)
		}
	}
	return most
}

// after counts the calls in a simple statement or an expression. It enters a function literal only if that is deferred.
func (held heldLocks) after(node ast.Node) heldLocks {
	if held == nil || node == nil {
		return held
	}
	_, isDeferred := node.(*ast.DeferStmt)
	ast.Inspect(node, func(n ast.Node) bool {
		if call, ok := n.(*ast.CallExpr); ok {
			held.count(call)
		}
		_, isLiteral := n.(*ast.FuncLit)
		return !isLiteral || isDeferred
	})
	return held
}

func (held heldLocks) count(call *ast.CallExpr) {
	method, ok := call.Fun.(*ast.SelectorExpr)
	if !ok {
		return
	}
	switch method.Sel.Name {
	case "Lock", "RLock", "TryLock":
		if len(call.Args) == 0 { // A method with arguments locks a folder.
			held[types.ExprString(method.X)]++
		}
	case "Acquire":
		held[types.ExprString(method.X)]++
	case "Unlock", "RUnlock", "Release":
		held[types.ExprString(method.X)]--
	}
}
