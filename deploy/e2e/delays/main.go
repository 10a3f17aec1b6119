package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

func main() {
	late := flag.String("late", "", "pattern of the files whose goroutines wake up late, such as derived/dispatch")
	flag.Parse()
	if err := must.Try(func() { run(*late, flag.Args()) }); err != nil {
		fmt.Fprintln(os.Stderr, "delays:", err)
		os.Exit(1)
	}
}

func run(late string, args []string) {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	pattern, err := regexp.Compile(late)
	must.Dof(err, "-late")
	dir := must.Get(os.MkdirTemp("", "tandem-delays-"))
	defer os.RemoveAll(dir) //nolint:errcheck // a temporary folder
	overlay := writeOverlay(dir, func(path string) points {
		switch {
		case late == "":
			return meetings
		case pattern.MatchString(path) && !strings.HasSuffix(path, "_test.go"):
			return wakeUps
		}
		return nil
	})
	test := exec.CommandContext(ctx, "go", append([]string{"test", "-vet=off"}, args...)...)
	// In the environment, it also reaches the services that tests build.
	test.Env = append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+overlay)
	test.Stdout, test.Stderr = os.Stdout, os.Stderr
	must.Do(test.Run())
}

// writeOverlay writes the changed sources into dir, and returns the name of the file that lists them.
func writeOverlay(dir string, pointsOf func(path string) points) string {
	replace := map[string]string{}
	visit := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.Contains(path, "testdata") || pointsOf(path) == nil {
			return err
		}
		source, err := rewrite(path, must.Get(os.ReadFile(path)), pointsOf(path))
		if err != nil || source == nil {
			return err
		}
		changed := filepath.Join(dir, strconv.Itoa(len(replace)))
		replace[must.Get(filepath.Abs(path))] = changed
		return os.WriteFile(changed, source, 0o600)
	}
	must.Do(filepath.WalkDir("pkg", visit))
	must.Do(filepath.WalkDir("services", visit))
	must.Hold(len(replace) > 0, "-late matches no file in which a goroutine waits")
	name := filepath.Join(dir, "overlay.json")
	must.Do(os.WriteFile(name, must.Get(json.Marshal(map[string]any{"Replace": replace})), 0o600))
	return name
}
