package main

import (
	"context"
	"embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/spawn"
)

//go:embed Steady.java steady.py
var programs embed.FS

// start creates topics and groups, and starts the proxies and the clients.
func (r *run) start(ctx context.Context, dir, history string) error {
	err := errors.Join(os.CopyFS(dir, programs), r.AddTopic(ctx, "normal", "NORMAL"), r.AddTopic(ctx, "fifo", "FIFO"))
	if err != nil {
		return err
	}
	for _, name := range []string{"push", "simple", "fifo"} {
		group := &config.Group{Name: name, ConsumeMessageOrderly: name == "fifo"}
		if _, err := r.Config.Groups().Create(ctx, group, nil); err != nil {
			return err
		}
	}
	var addrs [len(r.proxies)]string
	for i := range r.proxies {
		if r.proxies[i], addrs[i], err = r.AddProxy(ctx, i); err != nil {
			return err
		}
	}
	java, err := clients.Install(ctx, clients.Java)
	if err != nil {
		return err
	}
	python, err := clients.Install(ctx, clients.Python)
	if err != nil {
		return err
	}
	rate := fmt.Sprint(r.rate)
	return errors.Join(
		r.startClient(ctx, dir, "java", "-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Duser.home="+dir,
			"-Drocketmq.log.level=WARN", "-cp", java.Classpath(), "Steady.java", addrs[0]+";"+addrs[1], history, rate),
		r.startClient(ctx, dir, python.Interpreter(), "steady.py", addrs[1]+";"+addrs[0], history, rate))
}

func (r *run) startClient(ctx context.Context, dir, program string, args ...string) error {
	cmd, name := exec.CommandContext(ctx, program, args...), filepath.Base(program)
	cmd.Dir, cmd.Env = dir, append(os.Environ(), "HOME="+dir)
	in, err := cmd.StdinPipe()
	if err != nil {
		return err
	}
	p, err := spawn.Start(name, filepath.Join(dir, name+".log"), cmd)
	if err == nil {
		r.clients[p] = in
	}
	return err
}
