package world

import (
	"math"
	"runtime"
	"slices"
	"strings"
)

// HeapLimit is the memory limit of each process that has a proxy, with Options.Crowd. A container of 512 MiB gets it.
const HeapLimit = 384 << 20

// LiveHeap returns about how many bytes the service's process has allocated that are still live. It needs a HeapLimit.
// Two runs of a seed get slightly different results, as these come from the samples of the heap profile.
func (s *Service) LiveHeap() int64 {
	p := s.current()
	if p == nil {
		return 0
	}
	var bytes float64
	for _, r := range p.goroutines.LiveHeap() {
		if !slices.ContainsFunc(r.Stack()[1:], isOutsideOfProcess) {
			size := float64(r.AllocBytes) / float64(r.AllocObjects)
			sampled := 1 - math.Exp(-size/float64(runtime.MemProfileRate))
			bytes += float64(r.InUseBytes()) / sampled
		}
	}
	return int64(bytes)
}

// isOutsideOfProcess reports whether a frame belongs to the simulated disks or sockets, or to the recorder of spans.
func isOutsideOfProcess(pc uintptr) bool {
	name := runtime.FuncForPC(pc - 1).Name()
	return strings.Contains(name, "/memfs.") || strings.Contains(name, "/simnet.") || strings.Contains(name, "/spantest.")
}
