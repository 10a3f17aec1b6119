package cluster

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// BuildCommit builds services of a commit of the repository that this program is run in, below dir. It returns the
// folder of the binaries.
func BuildCommit(ctx context.Context, dir, commit string, services ...string) (string, error) {
	archive, tree := filepath.Join(dir, commit+".tar"), filepath.Join(dir, commit)
	build := []string{"go", "build", "-C", tree, "-trimpath", "-o", "bin/"}
	for _, s := range services {
		build = append(build, "./services/"+s)
	}
	for _, words := range [][]string{
		{"git", "archive", "--prefix=" + commit + "/", "-o", archive, commit}, {"tar", "xf", archive, "-C", dir}, build,
	} {
		cmd := exec.CommandContext(ctx, words[0], words[1:]...)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
		if out, err := cmd.CombinedOutput(); err != nil {
			return "", fmt.Errorf("%s: %w\n%s", strings.Join(words, " "), err, out)
		}
	}
	return filepath.Join(tree, "bin"), nil
}
