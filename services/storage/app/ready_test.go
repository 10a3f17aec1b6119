package app

import (
	"net/http"
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// With readyOnlyInSync a slave that has a link is not ready while it lacks the log, so a rolling restart waits for it.
func TestReadyOnlyInSync(t *testing.T) {
	t.Parallel()
	g := group(t, asyncMaster, 2)
	link := testkit.NewProxy(t, g[0].cfg.HAListen)
	link.Stall(testkit.Down)
	g[0].cfg.HAAdvertise, g[2].cfg.ReadyOnlyInSync = link.Addr(), true
	g[0].start().awaitWritable().fill(10)
	g[2].start()
	g[1].start().await("a ready slave", func(st *storagev1.StatusResponse) bool {
		code, _ := g[1].readyz()
		return code == http.StatusOK && st.GetUpstream().GetLagBytes() > 0
	})
	g[2].await("a slave that is not ready", func(*storagev1.StatusResponse) bool {
		code, body := g[2].readyz()
		return code == http.StatusServiceUnavailable && strings.Contains(body, "CATCHING_UP")
	})
	link.Resume(testkit.Down)
	g[2].awaitEnd(g[0].end64())
	g[2].await("a ready slave", func(*storagev1.StatusResponse) bool {
		code, _ := g[2].readyz()
		return code == http.StatusOK
	})
}
