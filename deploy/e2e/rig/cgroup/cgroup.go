package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	mounts  = "/sys/fs/cgroup"
	members = "cgroup.procs"
)

// ErrUnavailable says that this process cannot make a group.
var ErrUnavailable = errors.New("limits need root, and version 1 of cgroups in " + mounts)

// Group is a limit that its processes share.
type Group struct{ dir string }

// CPU returns a group that gets so many cores.
func CPU(cores float64) (*Group, error) {
	const period = 100_000 // microseconds; the default of the kernel and of Kubernetes
	return create("cpu", "cpu.cfs_quota_us", fmt.Sprint(int(cores*period)))
}

// Memory returns a group that may hold so many bytes, its page cache included.
func Memory(bytes int64) (*Group, error) {
	return create("memory", "memory.limit_in_bytes", fmt.Sprint(bytes))
}

// Reads returns a group that reads so many bytes a second from the disk on which path lies.
func Reads(path string, rate int64) (*Group, error) {
	return limitDisk(path, "blkio.throttle.read_bps_device", rate)
}

// Writes returns a group that writes so many bytes a second to the disk on which path lies. The limit holds for what
// its processes flush, and not for what the kernel writes in the background.
func Writes(path string, rate int64) (*Group, error) {
	return limitDisk(path, "blkio.throttle.write_bps_device", rate)
}

// Written returns the bytes that have passed the limit of a group that Writes has made.
func (g *Group) Written() (total int64, _ error) {
	text, err := os.ReadFile(filepath.Join(g.dir, "blkio.throttle.io_service_bytes"))
	for line := range strings.Lines(string(text)) {
		var device string
		var bytes int64
		if n, _ := fmt.Sscanf(line, "%s Write %d", &device, &bytes); n == 2 {
			total += bytes
		}
	}
	return total, err
}

func limitDisk(path, file string, rate int64) (*Group, error) {
	var stat unix.Stat_t
	if err := unix.Stat(path, &stat); err != nil {
		return nil, fmt.Errorf("find the disk of %s: %w", path, err)
	}
	device := fmt.Sprintf("%d:%d", unix.Major(stat.Dev), unix.Minor(stat.Dev))
	// The kernel limits only whole disks. For a partition, the folder above it in sysfs is its disk.
	if disk, err := os.ReadFile("/sys/dev/block/" + device + "/../dev"); err == nil {
		device = strings.TrimSpace(string(disk))
	}
	return create("blkio", file, fmt.Sprint(device, " ", rate))
}

func create(controller, file, limit string) (*Group, error) {
	list, err := os.ReadFile("/proc/self/cgroup")
	own, found := ownGroup(string(list), controller)
	if err != nil || !found {
		return nil, fmt.Errorf("%w: this process is in no group of the controller %s", ErrUnavailable, controller)
	}
	dir, err := os.MkdirTemp(filepath.Join(mounts, controller, own), "tandem-")
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrUnavailable, err)
	}
	if err := write(dir, file, limit); err != nil {
		return nil, errors.Join(fmt.Errorf("set the limit %s: %w", limit, err), os.Remove(dir))
	}
	return &Group{dir}, nil
}

// ownGroup finds the path for a controller in the text of /proc/self/cgroup, whose lines read "4:cpu,cpuacct:/a/b".
func ownGroup(list, controller string) (path string, found bool) {
	for line := range strings.Lines(list) {
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) == 3 && slices.Contains(strings.Split(f[1], ","), controller) {
			return f[2], true
		}
	}
	return "", false
}

func write(dir, file, text string) error {
	return os.WriteFile(filepath.Join(dir, file), []byte(text), 0o644)
}

// Add moves a running process into the group.
func (g *Group) Add(pid int) error { return write(g.dir, members, fmt.Sprint(pid)) }

// Wrapper returns a command that enters the group and then becomes the command in its further arguments. A service
// needs that, as it reads its limits when it starts.
func (g *Group) Wrapper() []string {
	return []string{"sh", "-c", `echo $$ > "$0" && exec "$@"`, filepath.Join(g.dir, members)}
}

// Close moves the processes that still run back to the caller's group, and removes the group.
func (g *Group) Close() error {
	pids, err := os.ReadFile(filepath.Join(g.dir, members))
	for pid := range strings.FieldsSeq(string(pids)) {
		if moved := write(filepath.Dir(g.dir), members, pid); !errors.Is(moved, unix.ESRCH) {
			err = errors.Join(err, moved)
		}
	}
	return errors.Join(err, os.Remove(g.dir))
}
