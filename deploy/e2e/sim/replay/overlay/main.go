package main

import (
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// The files that the overlay adds.
var (
	//go:embed runtime.go.txt
	runtimeSource string
	//go:embed maps.go.txt
	mapsSource string
	//go:embed hooks.go.txt
	hooksSource string
)

const (
	mapsPackage = "internal/runtime/maps"
	hooksFile   = "deploy/e2e/sim/replay/hooks.go"
)

// toolchain is what `go env` says.
type toolchain struct{ GOVERSION, GOROOT, GOMODCACHE string }

func main() {
	if err := must.Try(func() { run(os.Args[1:]) }); err != nil {
		fmt.Fprintln(os.Stderr, "overlay:", err)
		os.Exit(1)
	}
}

func run(args []string) {
	must.Hold(len(args) == 1, "name the folder for the changed files, and nothing else")
	var t toolchain
	env := exec.Command("go", "env", "-json", "GOVERSION", "GOROOT", "GOMODCACHE") //nolint:noctx // it ends at once
	must.Do(json.Unmarshal(must.Get(env.Output()), &t))
	if err := t.check(); err != nil {
		fmt.Fprintf(os.Stderr, "The simulation runs on the unchanged runtime, because %v. "+
			"Seeds do not repeat, no disk is slow, and no process is held up.\n", err)
		return
	}
	files := changedSources(filepath.Join(t.GOROOT, "src"))
	files[must.Get(filepath.Abs(hooksFile))] = hooksSource
	fmt.Println("-overlay=" + write(args[0], files))
}

// check says why the overlay cannot be used.
func (t toolchain) check() error {
	switch {
	case !strings.HasPrefix(t.GOVERSION, pinned):
		return fmt.Errorf("the overlay is written for %sx, and this is %s", pinned, t.GOVERSION)
	case strings.HasPrefix(t.GOROOT, t.GOMODCACHE+string(filepath.Separator)):
		return errors.New("this Go lies in the module cache, where the go command replaces no file")
	}
	return nil
}

// changedSources returns the changed and the added files of Go's sources, by their paths.
func changedSources(src string) map[string]string {
	files := map[string]string{}
	for _, path := range must.Get(filepath.Glob(filepath.Join(src, mapsPackage, "*.go"))) {
		source := string(must.Get(os.ReadFile(path)))
		if changed := withReplayHash(source); changed != source {
			files[path] = changed
		}
	}
	for _, e := range slices.Concat(turnEdits, chanceEdits, processEdits, clockEdits, heapEdits, speedEdits) {
		path := filepath.Join(src, e.file)
		if files[path] == "" {
			files[path] = string(must.Get(os.ReadFile(path)))
		}
		files[path] = must.Get(e.apply(files[path]))
	}
	files[filepath.Join(src, "runtime", "replay.go")] = runtimeSource
	files[filepath.Join(src, mapsPackage, "replay.go")] = mapsSource
	return files
}

// write saves the files under names that no pattern of packages matches, and returns the file that lists them.
func write(dir string, files map[string]string) string {
	must.Do(os.MkdirAll(dir, 0o755))
	replace := map[string]string{}
	for path, source := range files {
		replace[path] = filepath.Join(dir, strconv.Itoa(len(replace)))
		must.Do(os.WriteFile(replace[path], []byte(source), 0o644))
	}
	list := filepath.Join(dir, "overlay.json")
	must.Do(os.WriteFile(list, must.Get(json.Marshal(map[string]any{"Replace": replace})), 0o644))
	return list
}
