package app

import (
	"bytes"
	"os"
	"strings"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
)

func TestTheKeysOfTheArchive(t *testing.T) {
	load(t, "b.yaml", "archive: {url: /mnt/a, keep: 365d, backlogRate: 1MiB}").has(t, "storage.archive.url=/mnt/a",
		"storage.archive.keep=8760h", "storage.archive.backlogRate=1MiB", "storage.archive.interval=5s")
	load(t, "", "", "archive.interval=1ms").refuses(t, "archive.interval", "100ms")
	load(t, "", "", "storage.archive.restoreWindow=0").refuses(t, "storage.archive.restoreWindow", "below 1h")
	for _, sets := range [][]string{
		{"storage.archive.url=s3://key:hush@bucket"},
		{"archive.url=s3://key:hush@bucket", "storage.archive.url=/mnt/a"},
		{"archive.url=s3://bucket?secret=hush"},
	} {
		l := load(t, "", "", sets...)
		if l.refuses(t, strings.Split(sets[0], "=")[0], "address of the archive"); strings.Contains(service.Explain(l.err), "hush") {
			t.Errorf("the error has the secret: %v", l.err)
		}
	}
}

func TestAPointHasTheTablesAndTheAccounts(t *testing.T) {
	t.Parallel()
	for _, form := range []string{"separate", "broker"} {
		t.Run(form, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			g := startGuarded(t, form == "broker", "archive.url="+dir, "archive.interval=100ms")
			g.install(rights.Account{Name: "app"})
			put := g.put(messageTo("orders"))
			rightsAt := configsyncv1.NewRightsServiceClient(g.dial(g.sync, g.root()))
			accounts := need(rightsAt.ExportRights(g.ctx, &configsyncv1.ExportRightsRequest{}))(t).GetDocument()
			b := need(bucket.Open(bucket.Config{URL: dir}))(t)
			testkit.Eventually(t, "a point with the message, the topic and the accounts", func() (found bool) {
				for _, log := range need(remote.Logs(g.ctx, b, "", ""))(t) {
					objects := remote.New(b, log)
					g.is("the listing", objects.List(g.ctx, archive.KindPoint, remote.Everything, func(n archive.Name, _ int64) bool {
						p := need(objects.ReadPoint(g.ctx, n))(t)
						found = n.To > put.GetOffset() && len(p.Tables) == 4 && bytes.Equal(p.Accounts, accounts) &&
							bytes.Contains(p.Tables["topics.json"], []byte(`"payroll"`))
						return false
					}), nil)
				}
				return found
			})
			if audit := need(os.ReadFile(g.auditFile))(t); bytes.Count(audit, []byte("ExportRights")) > 3 {
				t.Errorf("the audit log has an export for each point:\n%s", audit)
			}
		})
	}
}
