package service

import (
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"strconv"
	"strings"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/pbnjay/memory"
	"github.com/prometheus/procfs"

	"github.com/tandemlog/tandem/pkg/service/ballast"
)

// limitMemory has the collector work harder as the heap comes near the memory that the process has, so that garbage
// alone does not get it killed. All budgets follow from that limit. A quarter stays for what is not on the heap; pages
// of mapped files go when others need the room. GOMEMLIMIT of the environment counts more.
func limitMemory(log *slog.Logger) {
	limit := Memory()
	if limit == 0 || os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	heap := limit / 4 * 3
	debug.SetMemoryLimit(heap + ballast.Size) // which is never touched
	log.Info("memory limit", slog.Int64("limit", limit), slog.Int64("heap_limit", heap))
}

// Memory returns the memory of the machine, or the lowest limit of this process's cgroup and those above it, bytes.
func Memory() int64 {
	lowest := min(memory.TotalMemory(), throttledFrom(procfs.DefaultMountPoint))
	if limit, err := memlimit.FromCgroup(); err == nil { // Otherwise there is no limit, or the system has no cgroups.
		lowest = min(lowest, limit)
	}
	return int64(lowest)
}

// throttledFrom returns the lowest memory.high of this process's cgroup and those above it. The kernel all but stops a
// process beyond that limit, which is systemd's MemoryHigh. Package memlimit does not read it.
func throttledFrom(proc string) uint64 {
	lowest := uint64(math.MaxUint64)
	mount, group := unifiedCgroup(proc)
	for ; mount != "" && filepath.IsLocal(group); group = filepath.Join(group, "..") {
		text, _ := os.ReadFile(filepath.Join(mount, group, "memory.high")) // A missing file, like "max", is no number.
		if limit, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64); err == nil {
			lowest = min(lowest, limit)
		}
	}
	return lowest
}

// unifiedCgroup returns where cgroups v2 are mounted, or "", and the path of this process's group below that.
func unifiedCgroup(proc string) (mount, group string) {
	fs, err := procfs.NewFS(proc)
	if err != nil {
		return "", ""
	}
	self, err := fs.Self()
	if err != nil {
		return "", ""
	}
	groups, _ := self.Cgroups() // Without these files there are no cgroups.
	mounts, _ := self.MountInfo()
	for _, g := range groups {
		for _, m := range mounts {
			if group, err := filepath.Rel(m.Root, g.Path); err == nil && g.HierarchyID == 0 && m.FSType == "cgroup2" {
				return m.MountPoint, group
			}
		}
	}
	return "", ""
}
