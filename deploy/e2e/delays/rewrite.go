package main

import (
	"cmp"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"hash/crc32"
	"slices"
	"strings"
)

// points finds the places for pauses in one node of a file, and has text inserted there. In the text, $ is a number
// for that place.
type points func(n ast.Node, insert func(at token.Pos, text string))

// rewrite returns the source with pauses, each on a line that is there already; nil if it has no place for one.
func rewrite(path string, source []byte, find points) ([]byte, error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, source, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	type insertion struct {
		offset int
		text   string
	}
	var all []insertion
	insert := func(at token.Pos, text string) {
		place := uint16(crc32.ChecksumIEEE(fmt.Append(nil, path, at)))
		all = append(all, insertion{files.Position(at).Offset, strings.ReplaceAll(text, "$", fmt.Sprint(place))})
	}
	for n := range ast.Preorder(file) {
		find(n, insert)
	}
	if len(all) == 0 {
		return nil, nil
	}
	insert(file.Name.End(), `;import _pause "github.com/tandemlog/tandem/deploy/e2e/delays/pause"`)
	slices.SortStableFunc(all, func(a, b insertion) int { return cmp.Compare(a.offset, b.offset) })
	var out []byte
	done := 0
	for _, i := range all {
		out, done = append(append(out, source[done:i.offset]...), i.text...), i.offset
	}
	return append(out, source[done:]...), nil
}

// meetings are the statements in which a goroutine deals with others.
func meetings(n ast.Node, insert func(token.Pos, string)) {
	var list []ast.Stmt
	switch n := n.(type) {
	case *ast.BlockStmt:
		list = n.List
	case *ast.CaseClause:
		list = n.Body
	case *ast.CommClause:
		insert(n.Colon+1, "_pause.Maybe($);")
		list = n.Body
	case *ast.GoStmt:
		if f, ok := n.Call.Fun.(*ast.FuncLit); ok {
			insert(f.Body.Lbrace+1, "_pause.Maybe($);")
		}
	}
	for _, s := range list {
		switch s.(type) {
		case *ast.CaseClause, *ast.CommClause, *ast.LabeledStmt, *ast.DeferStmt:
		case *ast.ExprStmt, *ast.AssignStmt, *ast.SendStmt, *ast.GoStmt:
			if meets(s) {
				insert(s.Pos(), "_pause.Maybe($);")
				insert(s.End(), ";_pause.Maybe($)")
			}
		default:
			if meets(s) {
				insert(s.Pos(), "_pause.Maybe($);")
			}
		}
	}
}

var meetingCalls = strings.Fields(`Lock RLock Unlock RUnlock Load Store Swap CompareAndSwap Advance Wait Broadcast Signal
	Done Go Send Recv Accept Serve Status Sync Rename Close close cancel stop`)

// meets reports whether a statement deals with other goroutines, apart from the blocks in it.
func meets(s ast.Stmt) (found bool) {
	ast.Inspect(s, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.BlockStmt:
			return false
		case *ast.SendStmt, *ast.GoStmt, *ast.SelectStmt:
			found = true
		case *ast.UnaryExpr:
			found = found || n.Op == token.ARROW
		case *ast.CallExpr:
			found = found || slices.Contains(meetingCalls, nameOf(n))
			return nameOf(n) != "panic" // nothing may follow it
		}
		return true
	})
	return found
}

// wakeUps are where a task begins, or goes on after a wait for a channel, a watermark or a stream.
func wakeUps(n ast.Node, insert func(token.Pos, string)) {
	switch n := n.(type) {
	case *ast.FuncDecl:
		if n.Body != nil && slices.Contains([]string{"run", "loop", "follow"}, strings.ToLower(n.Name.Name)) {
			insert(n.Body.Lbrace+1, "_pause.Late();")
		}
	case *ast.CommClause:
		if s, ok := n.Comm.(*ast.ExprStmt); n.Comm != nil && (!ok || !strings.HasSuffix(types.ExprString(s.X), "Done()")) {
			insert(n.Colon+1, "_pause.Late();")
		}
	case *ast.CallExpr:
		if wrap := map[string]string{"Wait2": "After", "Recv0": "AfterTwo"}[fmt.Sprint(nameOf(n), len(n.Args))]; wrap != "" {
			insert(n.Pos(), "_pause."+wrap+"(")
			insert(n.End(), ")")
		}
	}
}

func nameOf(call *ast.CallExpr) string {
	switch f := call.Fun.(type) {
	case *ast.Ident:
		return f.Name
	case *ast.SelectorExpr:
		return f.Sel.Name
	}
	return ""
}
