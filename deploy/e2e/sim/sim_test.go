package sim

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"runtime"
	"strings"
	"testing"
	"testing/cryptotest"
	"testing/synctest"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/sim/replay"
	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

var (
	seed       = flag.Uint64("seed", 0, "the seed that TestSeed plays; 0: none")
	layoutName = flag.String("layout", "3", "3, 5, witness, mutual, sync, async, standby, or 1x3 to 26x3")
	formName   = flag.String("form", "broker", "broker or services")
	distance   = flag.String("distance", string(Mixed), "near, far, or mixed: the seed chooses")
	duration   = flag.Duration("duration", 10*time.Minute, "the simulated time within which episodes begin")
	faultNames = flag.String("faults", "", "the kinds of faults, with commas; empty: all")
	ordinary   = flag.Bool("ordinary", false, "play an ordinary day, whose steps -faults names")
	brief      = flag.Bool("brief", false, "shorten the waits for clients on an ordinary day")
	overload   = flag.Bool("overload", false, "end the run with an overload")
	crowd      = flag.Bool("crowd", false, "end the run with a crowd")
	resultFile = flag.String("result", "", "a file for the result, as JSON")
)

// prepareBubble gives the next bubble its environment, and makes it follow a seed where the runtime allows that.
func prepareBubble(t *testing.T, seed uint64) {
	for name, value := range world.BucketEnvironment() {
		t.Setenv(name, value)
	}
	if replay.Available() {
		cpus := runtime.GOMAXPROCS(1)
		t.Cleanup(func() { runtime.GOMAXPROCS(cpus) })
		cryptotest.SetGlobalRandom(t, seed)
		replay.Follow(seed)
	}
	// Pools keep channels of an earlier bubble, which a later one must not use. Two collections empty them.
	runtime.GC()
	runtime.GC()
}

// play plays a run in a bubble of its own, and calls judged before the bubble looks for goroutines that are left.
func play(t *testing.T, o Options, layout, form string, judged func(Result)) {
	var err error
	if o.Layout, err = world.FindLayout(layout); err != nil {
		t.Fatal(err)
	}
	if o.Form, err = world.FindForm(form); err != nil {
		t.Fatal(err)
	}
	prepareBubble(t, o.Seed)
	var result Result
	defer func() {
		if result.Abandoned {
			_ = recover() // the bubble's panic about the goroutines that are left
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		if result, err = Play(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		if len(result.Failures) > 0 {
			t.Errorf("seed %d, layout %s, form %s has played:\n%s", o.Seed, layout, form,
				strings.Join(result.Faults, "\n"))
		}
		for _, f := range result.Failures {
			t.Error(f)
		}
		judged(result)
	})
}

// TestSeed is one run of `make simulate`. It prints the timeline as it goes, so that a panic leaves it too.
func TestSeed(t *testing.T) {
	if *seed == 0 {
		t.Skip("it needs -seed")
	}
	o := Options{Seed: *seed, Duration: *duration, Ordinary: *ordinary, Brief: *brief, Timeline: os.Stdout}
	if o.Overload, o.Crowd = *overload, *crowd; o.Crowd {
		grpcx.PoolBuffers() // The programs do so too, and gRPC's own pool would round 64 KiB up to 1 MiB.
	}
	o.Faults = strings.FieldsFunc(*faultNames, func(r rune) bool { return r == ',' })
	var err error
	if o.Distance, err = FindDistance(*distance); err != nil {
		t.Fatal(err)
	}
	play(t, o, *layoutName, *formName, func(result Result) {
		if o.Crowd {
			t.Logf("the crowd's proxy has held %d MiB", result.PeakHeap>>20)
		}
		if *resultFile == "" {
			return
		}
		data, err := json.Marshal(result)
		if err == nil {
			err = os.WriteFile(*resultFile, data, 0o644)
		}
		if err != nil {
			t.Error(err)
		}
	})
}

// TestAMasterIsKilled plays one short episode, whose seed kills the master. Each runtime makes other plans of a seed.
func TestAMasterIsKilled(t *testing.T) {
	var timeline bytes.Buffer
	killsTheMaster := map[bool]uint64{false: 1, true: 3}[replay.Available()]
	o := Options{Seed: killsTheMaster, Duration: time.Second, Faults: []string{"kill"}, AtOnce: 1, Timeline: &timeline}
	play(t, o, "3", "broker", func(result Result) {
		if result.Confirmed == 0 || !strings.Contains(timeline.String(), "msg=elected") {
			t.Errorf("%d messages were confirmed, or no master was elected", result.Confirmed)
		}
	})
	if t.Failed() {
		t.Log("the timeline:\n", timeline.String())
	}
}
