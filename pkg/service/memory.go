package service

import (
	"log/slog"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"
	"github.com/pbnjay/memory"

	"github.com/tandemlog/tandem/pkg/service/ballast"
)

// limitMemory has the collector work harder as the heap comes near the memory limit of the container, so that garbage alone
// does not get the process killed. A quarter stays for what is not on the heap; pages of mapped files go when others need
// the room. GOMEMLIMIT of the environment counts more.
func limitMemory(log *slog.Logger) {
	limit := containerMemory()
	if limit == 0 || os.Getenv("GOMEMLIMIT") != "" {
		return
	}
	heap := limit / 4 * 3
	debug.SetMemoryLimit(heap + ballast.Size) // which is never touched
	log.Info("memory limit of the container", slog.Int64("limit", limit), slog.Int64("heap_limit", heap))
}

// Memory returns the memory of the machine, or the limit of the container where that is lower, bytes.
func Memory() int64 {
	total := int64(memory.TotalMemory())
	if limit := containerMemory(); limit > 0 {
		return min(total, limit)
	}
	return total
}

// containerMemory returns the lowest memory limit of this process's cgroup and those above it, bytes; 0: none.
func containerMemory() int64 {
	limit, err := memlimit.FromCgroup()
	if err != nil { // There is no limit, or the system has no cgroups.
		return 0
	}
	return int64(limit)
}
