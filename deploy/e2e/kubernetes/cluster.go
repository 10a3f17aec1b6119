package kubernetes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/spawn"
)

// kube is the cluster of cluster.sh. It ends when its input is closed, also by a crash of this program.
type kube struct {
	dir     string
	script  *spawn.Process
	input   io.Closer
	network string // the file of its network namespace
	home    string // that of the machine's, where the script itself stays

	containerd string // its socket, as seen from outside the cluster's mounts
}

// start starts the cluster, with the images of an old tree too, if any. It must be stopped, also after a failure.
func (k *kube) start(ctx context.Context, log, old string) {
	cmd := exec.Command("deploy/e2e/kubernetes/cluster.sh", k.dir) //nolint:noctx // a signal would skip its clean-up
	cmd.Env = append(os.Environ(), "OLD_TREE="+old)
	cmd.SysProcAttr = &unix.SysProcAttr{Setpgid: true}
	k.input = must.Get(cmd.StdinPipe())
	k.script = must.Get(spawn.Start("cluster.sh", log, cmd))
	must.Do(k.script.Printed(ctx, "the cluster is ready"))
	k.home = fmt.Sprintf("/proc/%d/ns/net", k.script.PID())
	inside := fmt.Sprintf("/proc/%s", bytes.TrimSpace(must.Get(os.ReadFile(filepath.Join(k.dir, "pid")))))
	k.network, k.containerd = inside+"/ns/net", inside+"/root/run/containerd/containerd.sock"
}

func (k *kube) stop(ctx context.Context) error {
	if k.script == nil || k.script.Ended() {
		return nil
	}
	return errors.Join(k.input.Close(), k.script.Finish(context.WithoutCancel(ctx)))
}

// command runs in the cluster's network.
func (k *kube) command(ctx context.Context, words ...string) *exec.Cmd {
	cmd := exec.CommandContext(ctx, "nsenter", slices.Concat([]string{"--net=" + k.network}, words)...)
	cmd.Env = append(os.Environ(), "HOME="+k.dir, "KUBECONFIG="+filepath.Join(k.dir, "kubeconfig"))
	return cmd
}

// run returns the output of a command line, whose words are separated by blanks.
func (k *kube) run(ctx context.Context, format string, args ...any) (string, error) {
	line := fmt.Sprintf(format, args...)
	var stderr strings.Builder
	cmd := k.command(ctx, strings.Fields(line)...)
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		err = fmt.Errorf("%s: %w\n%s%s", line, err, out, &stderr)
	}
	return string(out), err
}

// dial connects from the cluster's network. The address must be numeric, or other threads would take part.
func (k *kube) dial(ctx context.Context, address string) (net.Conn, error) {
	runtime.LockOSThread()
	if err := enterNetwork(k.network); err != nil {
		runtime.UnlockOSThread()
		return nil, err
	}
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	// The thread must come back and live on: its end would kill the child processes that it has started.
	if err := enterNetwork(k.home); err != nil {
		return nil, err
	}
	runtime.UnlockOSThread()
	return conn, err
}

// enterNetwork moves the calling thread into the network namespace of a file.
func enterNetwork(file string) error {
	namespace, err := os.Open(file)
	if err != nil {
		return err
	}
	return errors.Join(unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET), namespace.Close())
}
