package parity

import (
	"context"
	"flag"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

var (
	scenarioCount = flag.Int("scenarios", 1000, "number of scenarios")
	onlyNumbers   = flag.String("only", "", "play only the scenarios of -seed with these numbers, such as 17,40")
	refCommit     = flag.String("ref", "", "play this commit of Tandem in place of -bin")
	withTraces    = flag.Bool("traces", false, "let Tandem trace half of the sends")
)

func TestMain(m *testing.M) { rig.Main(m) }

// TestParity is one scene, because the servers get the topics of all scenarios at once, and some goals concern the sum.
func TestParity(t *testing.T) {
	rig.PlayForms(t, func(ctx context.Context, r *rig.Run) {
		rig.Need("java", "javac", "mvn")
		p := &parity{
			Run: r, seed: rig.Flags.Seed, count: *scenarioCount, only: *onlyNumbers, quick: testing.Short(),
			ref: *refCommit, traces: *withTraces,
		}
		p.run(ctx)
	})
}
