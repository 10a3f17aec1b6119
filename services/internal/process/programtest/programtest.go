package programtest

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/service/servicetest"
)

// PrebuiltDir returns the folder of built programs that TANDEM_TEST_BIN names, or "".
func PrebuiltDir() string {
	dir := os.Getenv("TANDEM_TEST_BIN")
	_, _ = os.ReadDir(dir) // This makes go test's cache depend on the programs.
	return dir
}

// BinDir returns a folder with these programs. Unless they are prebuilt, it builds them, or with -short skips the test.
func BinDir(t *testing.T, programs ...string) string {
	t.Helper()
	if dir := PrebuiltDir(); dir != "" {
		return dir
	}
	if testing.Short() {
		t.Skip("-short builds no programs; make race runs this test")
	}
	dir, out := t.TempDir(), &strings.Builder{}
	build := exec.CommandContext(t.Context(), "go", "build", "-ldflags=-s -w", "-o", dir)
	for _, program := range programs {
		build.Args = append(build.Args, "github.com/tandemlog/tandem/services/"+program)
	}
	build.Stdout, build.Stderr = out, out
	servicetest.Fork(t, build)
	if err := build.Wait(); err != nil {
		t.Fatalf("%v: %v\n%s", build, err, out)
	}
	tieTestCacheToSources()
	return dir
}

// tieTestCacheToSources makes a change of any source end the cached result of the test.
func tieTestCacheToSources() {
	dir, _ := os.Getwd() // the folder of the package under test
	top := dir[:max(0, strings.LastIndex(dir, "/services/"))]
	for _, sources := range []string{"services", "pkg"} {
		_ = filepath.WalkDir(filepath.Join(top, sources), func(string, os.DirEntry, error) error { return nil })
	}
}
