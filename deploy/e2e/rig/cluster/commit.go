package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// Output runs a command in dir, with cgo off as in a release, and returns what it printed.
func Output(ctx context.Context, dir string, words ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.CommandContext(ctx, words[0], words[1:]...)
	cmd.Dir, cmd.Stderr, cmd.Env = dir, &stderr, append(os.Environ(), "CGO_ENABLED=0")
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s", strings.Join(words, " "), err, strings.TrimSpace(stderr.String()))
	}
	return strings.TrimSpace(string(out)), err
}

// BuildCommit writes a commit of the repository that this program is run in to the new folder tree, and builds these
// of its services, if any. It returns the folder of the binaries.
func BuildCommit(ctx context.Context, tree, commit string, services ...string) (string, error) {
	const export = `mkdir -p "$1" && git -C "$(git rev-parse --show-toplevel)" archive "$2" | tar x -C "$1"`
	_, err := Output(ctx, "", "sh", "-c", export, "export", tree, commit)
	for i := 0; i < len(services) && err == nil; i++ {
		_, err = Output(ctx, tree, "go", "build", "-trimpath", "-o", "bin/", "./services/"+services[i])
	}
	return filepath.Join(tree, "bin"), err
}
