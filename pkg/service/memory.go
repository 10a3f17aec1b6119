package service

import (
	"bufio"
	"bytes"
	"io/fs"
	"log/slog"
	"math"
	"os"
	"path"
	"runtime/debug"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/service/ballast"
)

// unlimited is a limit, bytes, from which on there is none: version 1 of cgroups writes the largest number of pages.
const unlimited = 1 << 60

// limitMemory has the collector work harder as the heap comes near the memory limit of the container, so that garbage alone
// does not get the process killed. A quarter stays for what is not on the heap; pages of mapped files go when others need
// the room. GOMEMLIMIT of the environment counts more.
func limitMemory(log *slog.Logger) {
	limit := containerMemory(os.DirFS("/"))
	if limit == 0 || os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	heap := limit / 4 * 3
	debug.SetMemoryLimit(heap + ballast.Size) // which is never touched
	log.Info("memory limit of the container", slog.Int64("limit", limit), slog.Int64("heap_limit", heap))
}

// Memory returns the memory of the machine, or the limit of the container where that is lower, bytes.
func Memory() int64 {
	total := machineMemory()
	if limit := containerMemory(os.DirFS("/")); limit > 0 {
		return min(total, limit)
	}
	return total
}

// containerMemory returns the lowest memory limit of this process's cgroup and those above it, bytes; 0: none.
func containerMemory(root fs.FS) int64 {
	own, err := fs.ReadFile(root, "proc/self/cgroup")
	if err != nil {
		return 0
	}
	mounts, err := fs.ReadFile(root, "proc/self/mountinfo")
	if err != nil {
		return 0
	}
	least := int64(math.MaxInt64)
	for line := range strings.Lines(string(own)) { // 4:memory:/a/b or, in version 2, 0::/a/b
		f := strings.SplitN(strings.TrimSpace(line), ":", 3)
		if len(f) != 3 || f[1] != "" && !slices.Contains(strings.Split(f[1], ","), "memory") {
			continue
		}
		kind, option, file := "cgroup", "memory", "memory.limit_in_bytes"
		if f[1] == "" {
			kind, option, file = "cgroup2", "", "memory.max"
		}
		at, top := mountOf(mounts, kind, option)
		if at == "" {
			continue
		}
		// In a container the mount may begin at the container's own group, of which the path may or may not tell.
		rel, below := strings.CutPrefix(f[2], strings.TrimSuffix(top, "/"))
		if !below || strings.HasPrefix(rel, "/..") {
			rel = "/"
		}
		for dir := path.Clean("/" + rel); ; dir = path.Dir(dir) {
			b, err := fs.ReadFile(root, strings.TrimPrefix(path.Join(at, dir, file), "/"))
			if n, perr := strconv.ParseInt(string(bytes.TrimSpace(b)), 10, 64); err == nil && perr == nil && n > 0 { // or "max"
				least = min(least, n)
			}
			if dir == "/" {
				break
			}
		}
	}
	if least >= unlimited {
		return 0
	}
	return least
}

// mountOf finds the mount point of a hierarchy of cgroups, and which group of it is there.
func mountOf(mountinfo []byte, kind, option string) (at, top string) {
	for s := bufio.NewScanner(bytes.NewReader(mountinfo)); s.Scan(); {
		// 34 32 0:31 /top /sys/fs/cgroup/memory rw shared:9 - cgroup cgroup rw,memory
		head, tail, ok := strings.Cut(s.Text(), " - ")
		h, t := strings.Fields(head), strings.Fields(tail)
		if !ok || len(h) < 5 || len(t) < 3 || t[0] != kind {
			continue
		}
		if option == "" || slices.Contains(strings.Split(t[2], ","), option) {
			return h[4], h[3]
		}
	}
	return "", ""
}
