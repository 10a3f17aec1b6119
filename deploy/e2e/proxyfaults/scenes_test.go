package proxyfaults

import (
	"context"
	"flag"
	"testing"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/rig"
)

// producersBack is how soon classic producers must be back after a kill -9 of the master.
const producersBack = 6 * time.Second

var (
	layout      = flag.String("layout", "3", "3 nodes, or witness: a pair with one, for faults, rolling and rotation")
	chosenSteps = flag.String("steps", "", "play only these steps of the scene pairs, joined by commas")
)

func TestMain(m *testing.M) { rig.Main(m) }

func TestFaults(t *testing.T)    { play(t, "faults") }
func TestOnce(t *testing.T)      { play(t, "once") }
func TestRolling(t *testing.T)   { play(t, "rolling") }
func TestUpgrade(t *testing.T)   { play(t, "upgrade") }
func TestSecure(t *testing.T)    { play(t, "secure") }
func TestRotation(t *testing.T)  { play(t, "rotation") }
func TestPairs(t *testing.T)     { play(t, "pairs") }
func TestStandIn(t *testing.T)   { play(t, "standin") }
func TestSlaveRead(t *testing.T) { play(t, "slaveread") }

func play(t *testing.T, scene string) {
	if *layout != "3" && *layout != witnessed {
		t.Fatalf("there is no layout %q; there are 3 and witness", *layout)
	}
	if *layout == witnessed && scene != "faults" && scene != "rolling" && scene != "rotation" {
		t.Skip("the layout witness has only the scenes faults, rolling and rotation")
	}
	o := options{steps: *chosenSteps, layout: *layout, duration: rig.Flags.Duration, back: producersBack + rig.Flags.Slack}
	rig.PlayForms(t, func(ctx context.Context, r *rig.Run) {
		rig.Need("java", "javac", "mvn", "python3")
		(&run{options: o, Run: r, scene: scene, dir: r.Root, rate: 15}).play(ctx, r.KeyedLauncher())
	})
}
