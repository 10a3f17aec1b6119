package archive

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// The sizes of the scenes.
const (
	historyMegabytes = 5000
	costRounds       = 21
	costSends        = 100_000 // to each group in a round
	yearSegments     = 80_000
)

// run is one scene with its S3 server.
type run struct {
	*rig.Run
	short bool
	s3    *server
	ports *spawn.Ports
}

// start starts a process that is not Tandem's, and ends with the run.
func (r *run) start(name string, cmd *exec.Cmd) *spawn.Process {
	p := must.Get(spawn.Start(name, filepath.Join(r.Root, name+".log"), cmd))
	r.Cleanup(func() { _ = p.Kill() }) // it may have ended
	return p
}

// discard ends groups and deletes their folders, which would else take the disk from the next scene. Their logs stay.
func discard(all ...*cluster.Cluster) {
	for _, c := range all {
		must.Do(errors.Join(c.Deaths(), c.Close()))
		for _, n := range c.Nodes {
			must.Do(os.RemoveAll(n.Dir))
		}
	}
}

// output returns all that a command prints, and its exit code. The text is also kept in a log.
func (r *run) output(cmd *exec.Cmd) (text string, code int) {
	out, err := cmd.CombinedOutput()
	if _, exited := errors.AsType[*exec.ExitError](err); !exited {
		must.Do(err)
	}
	log := must.Get(os.OpenFile(filepath.Join(r.Root, "commands.log"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600))
	_, err = log.WriteString("$ " + cmd.String() + "\n" + string(out))
	must.Do(errors.Join(err, log.Close()))
	return string(out), cmd.ProcessState.ExitCode()
}

func (r *run) tandemctl(ctx context.Context, args ...string) (text string, code int) {
	return r.output(exec.CommandContext(ctx, filepath.Join(r.Bin, "tandemctl"), args...))
}

// succeed runs a command of tandemctl that must not fail.
func (r *run) succeed(ctx context.Context, args ...string) string {
	text, code := r.tandemctl(ctx, args...)
	must.Hold(code == 0, "tandemctl %s exits with %d:\n%s", strings.Join(args, " "), code, text)
	return text
}

func (r *run) filesWithSecrets() (names []string) {
	must.Do(filepath.WalkDir(r.Root, func(name string, _ fs.DirEntry, err error) error {
		if name == filepath.Join(r.Root, "s3", "data") { // the server may be deleting there
			return fs.SkipDir
		}
		if err != nil || filepath.Ext(name) != ".log" {
			return err
		}
		text, err := os.ReadFile(name)
		if bytes.Contains(text, []byte(secret)) || bytes.Contains(text, []byte(wrongSecret)) {
			names = append(names, name)
		}
		return err
	}))
	return names
}
