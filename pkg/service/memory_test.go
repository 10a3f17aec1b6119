package service

import (
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"

	"github.com/pbnjay/memory"

	"github.com/tandemlog/tandem/pkg/service/ballast"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestTheHeapLimitFitsTheMachineWithoutACgroup(t *testing.T) {
	t.Setenv("GOMEMLIMIT", "")
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(math.MaxInt64))
	limitMemory(slog.New(slog.DiscardHandler))
	if heap, machine := debug.SetMemoryLimit(-1)-ballast.Size, int64(memory.TotalMemory()); heap <= 0 || heap > machine/4*3 {
		t.Errorf("a machine with %d bytes has a heap limit of %d", machine, heap)
	}
}

func TestMemoryHighCountsAtEachVisibleLevel(t *testing.T) {
	for name, c := range map[string]struct {
		root, group string
		high        map[string]string
		want        uint64
	}{
		"a unit":       {"/", "/slice/unit", map[string]string{"slice/unit": "500\n", "slice": "max\n"}, 500},
		"its slice":    {"/", "/slice/unit", map[string]string{"slice/unit": "500\n", "slice": "300\n"}, 300},
		"a container":  {"/pod/one", "/pod/one", map[string]string{".": "200\n", "..": "100\n"}, 200},
		"no limit":     {"/", "/slice", map[string]string{"slice": "max\n"}, math.MaxUint64},
		"another tree": {"/pod/one", "/pod/two", map[string]string{".": "200\n"}, math.MaxUint64},
	} {
		dir := t.TempDir()
		files := map[string]string{
			"proc/1/cgroup":    "0::" + c.group + "\n",
			"proc/1/mountinfo": "34 32 0:31 " + c.root + " " + dir + "/cgroup ro - cgroup2 cgroup2 rw\n",
		}
		for group, limit := range c.high {
			files[filepath.Join("cgroup", group, "memory.high")] = limit
		}
		for path, text := range files {
			testkit.Must(t, os.MkdirAll(filepath.Dir(filepath.Join(dir, path)), 0o700))
			testkit.Must(t, os.WriteFile(filepath.Join(dir, path), []byte(text), 0o600))
		}
		testkit.Must(t, os.Symlink("1", filepath.Join(dir, "proc/self")))
		if got := throttledFrom(filepath.Join(dir, "proc")); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}
