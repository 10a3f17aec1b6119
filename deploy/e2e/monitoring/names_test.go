package monitoring

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/testkit/release"
)

// composed are the metrics whose names are not written out in the source.
func composed() []string {
	all := []string{"target_info", "rpc_server_call_duration_seconds", "rpc_client_call_duration_seconds"}
	for _, name := range []string{"bytes", "frames", "heartbeats", "reports"} {
		all = append(all, "storage_replication_master_"+name+"_total", "storage_replication_slave_"+name+"_total")
	}
	for _, name := range []string{"connections", "requests_total", "answers_total", "closed_total"} {
		all = append(all, "tandem_configsync_remoting_"+name)
	}
	return all
}

// TestTheManualListsEachMetric compares the list with the instruments that the source makes, many of which a running
// node shows only after a rare event. `make monitoring` compares it with what nodes show. No metric of a release
// may be missing.
func TestTheManualListsEachMetric(t *testing.T) {
	made := composed()
	for _, root := range []string{"pkg", "services"} {
		err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
			if err == nil && strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") {
				made = append(made, instrumentsOf(must.Get(os.ReadFile(path)))...)
			}
			return err
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	release.Keep(t, "metrics", "", made)
	listed := listedMetrics()
	for _, name := range made {
		if !listed[name] {
			t.Errorf("metrics.md lacks %s", name)
		}
	}
	for name := range listed {
		if !slices.Contains(made, name) {
			t.Errorf("metrics.md has %s, which no code makes", name)
		}
	}
}

var (
	measures       = regexp.MustCompile(`"(go.opentelemetry.io/otel/metric|github.com/tandemlog/tandem/pkg/instrument)"`)
	instrumentName = regexp.MustCompile(`^(storage|configsync|proxy|ledger|replica|tandem|telemetry|grpcx)(\.[a-z_]+)+$`)
	maker          = regexp.MustCompile(`(?i)(gauges?|count|counter|totals?|observe|seconds|histogram)$`)
	counter        = regexp.MustCompile(`(?i)(count|counter|totals?|observe)$`)
)

// instrumentsOf returns Prometheus's names of the instruments in a file: those of calls that make one, and of rows of
// tables of gauges.
func instrumentsOf(source []byte) (names []string) {
	if !measures.Match(source) {
		return nil
	}
	ast.Inspect(must.Get(parser.ParseFile(token.NewFileSet(), "", source, 0)), func(n ast.Node) bool {
		kind, args := "", []ast.Expr(nil)
		switch n := n.(type) {
		case *ast.CallExpr:
			kind, args = callee(n), n.Args
		case *ast.CompositeLit:
			if n.Type == nil {
				kind, args = "gauge", n.Elts
			}
		}
		texts := textsOf(args)
		if !maker.MatchString(kind) || len(texts) == 0 || !instrumentName.MatchString(texts[0]) {
			return true
		}
		name, unit := strings.ReplaceAll(texts[0], ".", "_"), ""
		if slices.Contains(texts, "By") {
			unit = "_bytes"
		} else if slices.Contains(texts, "s") || kind == "Seconds" {
			unit = "_seconds"
		}
		name = strings.TrimSuffix(name, unit) + unit
		if counter.MatchString(kind) {
			name += "_total"
		}
		names = append(names, name)
		return true
	})
	return names
}

func callee(call *ast.CallExpr) string {
	switch f := call.Fun.(type) {
	case *ast.Ident:
		return f.Name
	case *ast.SelectorExpr:
		return f.Sel.Name
	}
	return ""
}

// textsOf returns the strings among the arguments, and that of the option WithUnit.
func textsOf(args []ast.Expr) (texts []string) {
	for _, arg := range args {
		if call, ok := arg.(*ast.CallExpr); ok && callee(call) == "WithUnit" {
			arg = call.Args[0]
		}
		if literal, ok := arg.(*ast.BasicLit); ok && literal.Kind == token.STRING {
			texts = append(texts, must.Get(strconv.Unquote(literal.Value)))
		}
	}
	return texts
}
