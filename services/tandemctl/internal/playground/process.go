package playground

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/goccy/go-yaml"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// Process is one child process, or a service within a broker's.
type Process struct {
	*spawn.Process // nil until it is started

	Name, Bin                     string
	ID                            int    // of its node
	Dir                           string // of the data
	Config, LogFile               string
	Listen, HAListen, DebugListen string

	node, service string             // name its folder, and its files there
	config        func(*Process) any // the content of Config, once all processes have addresses
	parts         []*Process         // the other services of a broker
}

// Addresses returns the gRPC addresses of processes.
func Addresses(of []*Process) (all []string) {
	for _, n := range of {
		all = append(all, n.Listen)
	}
	return all
}

// place makes the folder of a process below dir. It takes the addresses of the last run, so that clients keep working.
func (n *Process) place(dir string) error {
	root := filepath.Join(dir, n.node)
	n.Dir = filepath.Join(root, "data")
	n.Config, n.LogFile = filepath.Join(root, n.service+".yaml"), filepath.Join(root, n.service+".log")
	if err := os.MkdirAll(n.Dir, vfs.DirMode); err != nil {
		return fmt.Errorf("make a folder for %s: %w", n.Name, err)
	}
	separate := n.Config
	if n.service == "broker" {
		separate = filepath.Join(root, "storage.yaml")
	}
	var last storageFile // all separate services have these keys for their addresses
	err := readLast(separate, &last)
	n.Listen, n.HAListen, n.DebugListen = last.Listen, last.HAListen, last.Telemetry.DebugListen
	if err := errors.Join(err, n.takeBrokerAddresses()); err != nil {
		return fmt.Errorf("read where %s listened: %w", n.Name, err)
	}
	return nil
}

// readLast reads a configuration of the last run, if there is one.
func readLast(file string, into any) error {
	b, err := os.ReadFile(file)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	return yaml.Unmarshal(b, into)
}

func (n *Process) writeConfig() error {
	b, err := yaml.Marshal(n.config(n))
	if err == nil {
		err = os.WriteFile(n.Config, b, vfs.FileMode)
	}
	if err != nil {
		return fmt.Errorf("write the configuration of %s: %w", n.Name, err)
	}
	return nil
}

// start starts the process, which is sent to exits when it has ended.
func (n *Process) start(env []string, exits chan<- *Process) (err error) {
	cmd := exec.Command(n.Bin, "-config", n.Config) //nolint:noctx // Stop ends it
	cmd.Env = env
	// In a process group of its own it does not get Ctrl-C, so the playground can stop the nodes in order.
	cmd.SysProcAttr = spawn.OwnGroup(syscall.SIGTERM)
	if n.Process, err = spawn.Start(n.Name, n.LogFile, cmd); err != nil {
		return errdefs.Newf(errdefs.Internal, "START_FAILED", "cannot start %s", n.Bin).Wrap(err).
			WithRemedy("name another binary with --%s-bin", n.service)
	}
	for _, part := range n.parts {
		part.Process, part.DebugListen = n.Process, n.DebugListen
	}
	go func() {
		n.Wait()
		exits <- n
	}()
	return nil
}

// childEnv leaves out what would override the nodes' configurations.
func childEnv(env []string) []string {
	return slices.DeleteFunc(slices.Clone(env), func(kv string) bool {
		of := func(service string) bool { return strings.HasPrefix(kv, "TANDEM_"+service+"_") }
		return of("STORAGE") || of("LEDGER") || of("CONFIGSYNC") || of("PROXY") || of("BROKER")
	})
}
