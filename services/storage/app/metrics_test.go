package app

import (
	"go/ast"
	"go/parser"
	gofmt "go/printer"
	"go/token"
	"io/fs"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/release"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics/chunk"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics/topicstest"
)

// Every metric says what it is, in its HELP, and all say to which group they belong.
func TestEveryMetricIsDescribed(t *testing.T) {
	t.Parallel()
	topics, addr := topicstest.New(), servicetest.FreeAddr(t)
	configsyncAt(t, topics, addr)
	nodes := group(t, syncMaster, 1, legacy, func(c *Config) { c.ConfigSync.Address = addr })
	for _, n := range nodes {
		n.start()
	}
	master, s := nodes[0].awaitWritable(), nodes[1]
	s.awaitEnd(0)
	master.awaitSlaves(1)
	if _, err := master.admin().Demote(t.Context(), &storagev1.DemoteRequest{}); err != nil { // its link to the slave ends
		t.Fatal(err)
	}
	if _, err := master.admin().Promote(t.Context(), &storagev1.PromoteRequest{}); err != nil {
		t.Fatal(err)
	}
	master.awaitWritable()
	all := master.putSome(400)
	for _, n := range nodes {
		n.awaitEnd(master.end64())
	}
	if _, err := master.message().Get(t.Context(), &storagev1.GetRequest{Topic: "TopicTest", MaxMessages: 1}); err != nil {
		t.Fatal(err)
	}
	s.rot(all)
	if _, _, err := s.scrub(&storagev1.ScrubRequest{}); err != nil {
		t.Fatal(err)
	}
	if _, _, err := s.repair(&storagev1.RepairRequest{Source: master.cfg.Listen}); err != nil {
		t.Fatal(err)
	}
	topics.Set(chunk.Topic{Name: "read-only", ReadQueues: 1, WriteQueues: 1, Perm: 4})
	master.awaitPut("no write", reason("NO_PERMISSION"), to("read-only", 0))
	topics.EndStreams()
	master.awaitMetric(1, "storage_topics_breaks_total") // until then the table still counts as current
	master.await("the table again", func(st *storagev1.StatusResponse) bool { return st.GetTopicTable().GetCurrent() })
	release.Disturb(t, master.cfg.HAListen)
	bad := testkit.DialSlave(t, master.cfg.HAListen)
	bad.Report(0)
	bad.Next()
	bad.Report(-1)
	bad.AwaitClose()
	release.KeepMetrics(t, "storage", nodes[0].app.env.DebugAddr(), s.app.env.DebugAddr())
	servicetest.BelongsTo(t, s.app.env.DebugAddr(), `tandem_cluster="DefaultCluster"`, `tandem_broker="broker-a"`, `tandem_node="1"`)
	seen := map[string]bool{}
	for _, n := range nodes {
		help := map[string]bool{}
		for line := range strings.Lines(n.metrics()) {
			fields := strings.Fields(line)
			switch {
			case strings.HasPrefix(line, "# HELP "):
				help[fields[2]] = len(fields) > 3
			case strings.HasPrefix(line, "# TYPE "):
				seen[fields[2]] = true
				if !help[fields[2]] {
					t.Errorf("%s is not described", fields[2])
				}
			}
		}
	}
	for _, name := range []string{
		"storage_put_messages_total", "storage_get_messages_total", "storage_log_written_bytes", "storage_role_open", "storage_follow_answers_total",
		"storage_scrub_damages_total", "storage_repair_ranges_total", "storage_damage_known", "storage_dispatch_messages_total",
		"storage_replication_slave_bytes_total", "storage_queue_units_total", "tandem_disk_free_bytes", "rpc_server_call_duration_seconds",
	} {
		if !seen[name] {
			t.Errorf("no %s", name)
		}
	}
}

// Those that a test run does not come across are found in the sources: each has a unit and a description.
func TestEveryInstrumentIsDescribed(t *testing.T) {
	root := testkit.ModuleRoot(t)
	kinds := regexp.MustCompile("^(Int64|Float64)(Observable)?(Counter|UpDownCounter|Gauge|Histogram)$")
	ofSet := regexp.MustCompile("^(Counter|Seconds|Gauges?|Totals)$") // of pkg/instrument, which takes both as texts
	found := 0
	walk := func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") {
			return err
		}
		fset := token.NewFileSet()
		f, err := parser.ParseFile(fset, name, nil, 0)
		ast.Inspect(f, func(n ast.Node) bool {
			call, ok := n.(*ast.CallExpr)
			if !ok || call.Ellipsis.IsValid() { // passes on what it was called with
				return true
			}
			if sel, ok := call.Fun.(*ast.SelectorExpr); ok && len(call.Args) > 2 && ofSet.MatchString(sel.Sel.Name) {
				found++
				for _, arg := range call.Args[:3] {
					if text, ok := arg.(*ast.BasicLit); ok && text.Value == `""` {
						t.Errorf("%s has no unit or no description", fset.Position(call.Pos()))
					}
				}
			}
			if sel, ok := call.Fun.(*ast.SelectorExpr); ok && len(call.Args) > 0 && kinds.MatchString(sel.Sel.Name) {
				found++
				var b strings.Builder
				if err := gofmt.Fprint(&b, fset, call); err != nil {
					t.Error(err)
				}
				if !strings.Contains(b.String(), "WithDescription(") || !strings.Contains(b.String(), "WithUnit(") {
					t.Errorf("%s has no unit or no description: %s", fset.Position(call.Pos()), b.String())
				}
			}
			return true
		})
		return err
	}
	for _, dir := range []string{"pkg", "services"} {
		testkit.Must(t, filepath.WalkDir(filepath.Join(root, dir), walk))
	}
	if found < 20 {
		t.Errorf("found only %d", found)
	}
}
