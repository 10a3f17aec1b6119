package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/spawn"
)

const (
	nodes = 3
	late  = nodes - 1 // the slave that is stopped
	files = 16        // in maxLogSize

	interval = 250 * time.Millisecond // cleanResourceInterval
)

// cluster is the storages, and the config sync service of the master.
type cluster struct {
	bin, dir string
	size     int64 // maxLogSize
	port     int   // the first of: gRPC of each node, their raw ports, config sync
	disks    []string
	procs    [nodes + 1]*spawn.Process
	client   *client.Client
}

func (c *cluster) addr(i int) string { return spawn.Loopback(c.port + i) }

func (c *cluster) peers() []string { return []string{c.addr(0), c.addr(1), c.addr(2)} }

func (c *cluster) configAddr() string { return c.addr(2 * nodes) }

func (c *cluster) start(ctx context.Context) (err error) {
	for i := range nodes {
		disk := filepath.Join(c.dir, fmt.Sprint("disk", i))
		if err := os.Mkdir(disk, 0o700); err != nil {
			return err
		}
		if err := syscall.Mount("tandem", disk, "tmpfs", 0, fmt.Sprint("size=", c.size+c.size/4)); err != nil {
			return fmt.Errorf("mount a tmpfs (as root, or under `unshare -Urm`): %w", err)
		}
		c.disks = append(c.disks, disk)
		if err := c.startNode(ctx, i); err != nil {
			return err
		}
	}
	err = c.spawn(ctx, nodes, "configsync",
		"listen="+c.configAddr(), "storage.address="+c.addr(0), "storePathRootDir="+c.disks[0])
	if err != nil {
		return err
	}
	if c.client, err = client.Dial(ctx, client.Options{Addresses: c.peers()}); err != nil {
		return err
	}
	return c.await(ctx, 0, "slaves in sync", func(s *client.NodeStatus) bool { return s.GetInSyncSlaves() == nodes-1 })
}

func (c *cluster) startNode(ctx context.Context, i int) error {
	role := "SLAVE"
	if i == 0 {
		role = "SYNC_MASTER"
	}
	return c.spawn(ctx, i, "storage", fmt.Sprint("brokerId=", i), "brokerRole="+role, "storePathRootDir="+c.disks[i],
		"listen="+c.addr(i), "haListen="+c.addr(nodes+i), "ha.peers="+strings.Join(c.peers(), ","),
		"configsync.address="+c.configAddr(), "maxMessageSize=1MiB", "cleanResourceInterval="+interval.String(),
		fmt.Sprint("maxLogSize=", c.size), fmt.Sprint("mappedFileSizeCommitLog=", c.size/files))
}

func (c *cluster) spawn(ctx context.Context, i int, program string, settings ...string) (err error) {
	args := []string{"-set", "telemetry.debugListen="}
	for _, s := range settings {
		args = append(args, "-set", s)
	}
	name := fmt.Sprint(program, i)
	c.procs[i], err = spawn.Start(name, filepath.Join(c.dir, name+".log"), c.command(ctx, program, args...))
	return err
}

func (c *cluster) command(ctx context.Context, program string, args ...string) *exec.Cmd {
	return exec.CommandContext(ctx, filepath.Join(c.bin, program), args...) //nolint:gosec // the programs under test
}

// await waits until the Status of node i is ok.
func (c *cluster) await(ctx context.Context, i int, what string, ok func(*client.NodeStatus) bool) error {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	admin, err := c.client.Admin(c.addr(i))
	if err != nil {
		return err
	}
	return c.procs[i].Await(ctx, what, func() (bool, error) {
		s, err := admin.Status(ctx)
		return err == nil && ok(s), nil
	})
}

func (c *cluster) close() (err error) {
	if c.client != nil {
		err = c.client.Close()
	}
	for _, p := range c.procs {
		if p != nil {
			_ = p.Kill() // or it has ended
		}
	}
	for _, disk := range c.disks {
		err = errors.Join(err, syscall.Unmount(disk, 0))
	}
	return err
}
