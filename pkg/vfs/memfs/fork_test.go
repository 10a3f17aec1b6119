package memfs_test

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

func TestAForkKeepsWhatIsNotDurableApart(t *testing.T) {
	f := memfs.New()
	a := open(t, f, "a", create)
	write(t, a, 0, "old")
	testkit.Must(t, a.Sync())
	testkit.Must(t, f.SyncDir("/"))
	write(t, a, 0, "new")
	testkit.Must(t, f.Rename("a", "b"))
	fork := f.Fork()
	write(t, a, 0, "own")
	testkit.Must(t, a.Sync())

	check := func(step string, f *memfs.FS, want string) {
		t.Helper()
		if got := read(t, f, "a") + " " + read(t, f, "b"); got != want {
			t.Errorf("%s: a and b are %q, want %q", step, got, want)
		}
	}
	check("the fork", fork, "- new")
	check("a loss of power", fork.CrashClone(memfs.OnlySynced), "old -")
	testkit.Must(t, open(t, fork, "b", create).Sync())
	check("the file is synced", fork.CrashClone(memfs.OnlySynced), "new -")
	testkit.Must(t, fork.SyncDir("/"))
	check("the names are synced", fork.CrashClone(memfs.OnlySynced), "- new")
	check("the original", f.CrashClone(memfs.OnlySynced), "own -")
	if fork.Used() != f.Used() {
		t.Errorf("the fork takes %d bytes, and the original %d", fork.Used(), f.Used())
	}
}
