package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"io/fs"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig/rocketmq"
	"github.com/tandemlog/tandem/pkg/spawn"
)

var (
	allScenes   = []string{"refused", "loss", "history", "cost", "year"}
	shortScenes = []string{"refused", "loss"}
)

type run struct {
	*rig.Run
	short    bool
	duration time.Duration
	// The sizes of the scenes history, cost and year.
	megabytes, rounds, sends, segments int
	s3                                 *server
	ports                              *spawn.Ports
	// others are the processes that are not Tandem's.
	others []*spawn.Process
}

func main() {
	r := &run{Run: rig.New("archive").WithForm(), ports: spawn.NewPorts()}
	program := flag.String("server", "minio", "the program of the S3 server: minio, or SeaweedFS's weed")
	failing := flag.Float64("failing", 0, "percentage of Tandem's requests to the server that fail")
	flag.BoolVar(&r.short, "short", false, "play only refused and loss, with a brief load, as CI does")
	flag.DurationVar(&r.duration, "duration", time.Minute, "of the load, unless -short is set")
	flag.IntVar(&r.megabytes, "megabytes", 5000, "of the messages that the scene history reads")
	flag.IntVar(&r.rounds, "rounds", 21, "of the scene cost")
	flag.IntVar(&r.sends, "sends", 100_000, "to each group in a round of the scene cost")
	flag.IntVar(&r.segments, "segments", 80_000, "in the archive of the scene year")
	scenes := rig.ScenesFlag("all", allScenes...)
	r.Main(func(ctx context.Context) {
		must.Hold(r.megabytes >= 100 && min(r.rounds, r.sends, r.segments) >= 1,
			"-megabytes must be 100 or more, and -rounds, -sends and -segments 1")
		must.Hold(0 <= *failing && *failing <= 100, "-failing must be within 0 and 100")
		must.Do(rocketmq.Installed())
		defer func() { kill(r.others...) }()
		r.s3 = r.startServer(ctx, must.Get(exec.LookPath(*program)))
		if *failing > 0 {
			s := &saboteur{next: proxyTo(r.s3.addr), percent: *failing}
			front := httptest.NewServer(s)
			defer front.Close()
			defer func() { r.Note("requests that were made to fail", "%d of %d", s.failed.Load(), s.requests.Load()) }()
			r.s3.addr = front.Listener.Addr().String()
		}
		names := scenes()
		if r.short && slices.Equal(names, allScenes) {
			names = shortScenes
		}
		r.Scenes(names, func(name string, l *cluster.Launcher) {
			switch name {
			case "refused":
				r.playRefused(ctx, l)
			case "loss":
				(&loss{apps: r.installApps(ctx, l)}).play(ctx, l)
			case "history":
				(&history{apps: r.installApps(ctx, l)}).play(ctx, l)
			case "cost":
				r.playCost(ctx, l)
			case "year":
				r.playYear(ctx, l)
			}
		})
		r.None("logs and outputs with a secret", r.filesWithSecrets())
	})
}

// start starts a process that is not Tandem's, and ends with the run.
func (r *run) start(name string, cmd *exec.Cmd) *spawn.Process {
	p := must.Get(spawn.Start(name, filepath.Join(r.Root, name+".log"), cmd))
	r.others = append(r.others, p)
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

func kill(all ...*spawn.Process) {
	for _, p := range all {
		_ = p.Kill() // it may have ended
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
