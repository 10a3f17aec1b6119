package pauses

import (
	"context"
	"os"
	"path/filepath"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig/machines"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// program is a server that can be started again.
type program struct {
	name       string
	words, env []string
	ready      string // what a Java server prints when it is up
}

// node is a machine with its servers, in the order in which they are started and stopped.
type node struct {
	*machines.Machine
	dir      string
	programs []program
	running  []*spawn.Process
}

func (s *stage) newNode(name string) *node {
	n := &node{Machine: s.hosts[name], dir: filepath.Join(s.Dir, name)}
	must.Do(os.MkdirAll(n.dir, 0o755))
	return n
}

// configure writes a configuration file, and adds a program that gets that file after its other words.
func (n *node) configure(file, text string, words ...string) {
	file = filepath.Join(n.dir, file)
	must.Do(os.WriteFile(file, []byte(text), 0o600))
	n.programs = append(n.programs, program{name: filepath.Base(words[0]), words: append(words, file)})
}

func (n *node) start(ctx context.Context) {
	n.running = nil
	for _, p := range n.programs {
		n.startProgram(ctx, p)
	}
}

func (n *node) startProgram(ctx context.Context, p program) {
	n.running = append(n.running, n.launch(ctx, p))
}

func (n *node) launch(ctx context.Context, p program) *spawn.Process {
	cmd := n.Command(ctx, p.words[0], p.words[1:]...)
	cmd.Env = p.env
	process := must.Get(spawn.Start(n.Name+" "+p.name, filepath.Join(n.dir, p.name+".log"), cmd))
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	must.Do(process.Printed(ctx, p.ready))
	return process
}

func (n *node) stop(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for i, p := range n.running {
		must.Do(p.Stop(ctx))
		if n.programs[i].ready == "" { // a Java server exits with 143
			must.Do(p.Finish(ctx))
		}
	}
}

func (n *node) kill() {
	for _, p := range n.running {
		must.Do(p.Kill())
	}
}

func (n *node) signal(signal os.Signal) {
	for _, p := range n.running {
		must.Do(p.Signal(signal))
	}
}
