//go:build !race

package node_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
	"github.com/tandemlog/tandem/services/ledger/internal/node"
)

// TestUnsampledAppendAllocatesNothingForTraces counts over all three nodes and the test's own transport.
func TestUnsampledAppendAllocatesNothingForTraces(t *testing.T) {
	const withoutTracing = 19 // as measured with the nodes of version 0.5.0
	for name, tune := range map[string]func(*node.Options){
		"without a tracer": nil,
		"with a tracer":    func(o *node.Options) { o.Tracer = new(spantest.Recorder).Provider("").Tracer("") },
	} {
		bubble(t, 3, tune, func(t *testing.T, c *cluster) {
			c.settle(c.put("first"))
			pass(time.Second)
			leader := c.leader()
			got := testing.AllocsPerRun(500, func() {
				_, err := leader.put(t.Context(), "body")
				testkit.WantError(t, err, nil)
				synctest.Wait()
			})
			if got > withoutTracing {
				t.Errorf("%s, an append allocates %v times, want %d at most", name, got, withoutTracing)
			}
		})
	}
}
