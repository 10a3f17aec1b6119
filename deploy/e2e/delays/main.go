package main

import (
	"context"
	"encoding/json"
	"errors"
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
)

func main() {
	late := flag.String("late", "", "pattern of the files whose goroutines wake up late, such as derived/dispatch")
	flag.Parse()
	if err := run(*late, flag.Args()); err != nil {
		fmt.Fprintln(os.Stderr, "delays:", err)
		os.Exit(1)
	}
}

func run(late string, args []string) error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	pattern, err := regexp.Compile(late)
	if err != nil {
		return fmt.Errorf("-late: %w", err)
	}
	dir, err := os.MkdirTemp("", "tandem-delays-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // a temporary folder
	overlay, err := writeOverlay(dir, func(path string) points {
		switch {
		case late == "":
			return meetings
		case pattern.MatchString(path) && !strings.HasSuffix(path, "_test.go"):
			return wakeUps
		}
		return nil
	})
	if err != nil {
		return err
	}
	test := exec.CommandContext(ctx, "go", append([]string{"test", "-vet=off"}, args...)...)
	// In the environment, it also reaches the services that tests build.
	test.Env = append(os.Environ(), "GOFLAGS="+os.Getenv("GOFLAGS")+" -overlay="+overlay)
	test.Stdout, test.Stderr = os.Stdout, os.Stderr
	return test.Run()
}

// writeOverlay writes the changed sources into dir, and returns the name of the file that lists them.
func writeOverlay(dir string, pointsOf func(path string) points) (string, error) {
	replace := map[string]string{}
	visit := func(path string, _ fs.DirEntry, err error) error {
		if err != nil || filepath.Ext(path) != ".go" || strings.Contains(path, "testdata") || pointsOf(path) == nil {
			return err
		}
		source, err := os.ReadFile(path)
		if err == nil {
			source, err = rewrite(path, source, pointsOf(path))
		}
		if err != nil || source == nil {
			return err
		}
		absolute, err := filepath.Abs(path)
		if err != nil {
			return err
		}
		replace[absolute] = filepath.Join(dir, strconv.Itoa(len(replace)))
		return os.WriteFile(replace[absolute], source, 0o600)
	}
	for _, root := range []string{"pkg", "services"} {
		if err := filepath.WalkDir(root, visit); err != nil {
			return "", err
		}
	}
	if len(replace) == 0 {
		return "", errors.New("-late matches no file in which a goroutine waits")
	}
	list, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	name := filepath.Join(dir, "overlay.json")
	return name, os.WriteFile(name, list, 0o600)
}
