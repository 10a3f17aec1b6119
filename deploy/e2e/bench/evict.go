package main

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

// hugePage is the largest unit of the page cache. The kernel drops only whole units.
const hugePage = 2 << 20

// mostCached is the share of a file's part that may stay in the page cache.
const mostCached = 0.05

// evict drops a span of a log from the page cache, while the process pid runs and has the files mapped. A restart would
// do that too, but leave a JVM cold. The last MiBs stay, as new messages are written next to them.
func evict(log string, s span, pid int) {
	s = span{s.from &^ (hugePage - 1), s.to&^(hugePage-1) - hugePage}
	maps := string(must.Get(os.ReadFile(fmt.Sprintf("/proc/%d/maps", pid))))
	process := must.Get(unix.PidfdOpen(pid, 0))
	defer unix.Close(process) //nolint:errcheck // nothing is written
	log = must.Get(filepath.EvalSymlinks(must.Get(filepath.Abs(log))))
	for _, entry := range must.Get(os.ReadDir(log)) {
		first, err := strconv.ParseInt(entry.Name(), 10, 64) // a file is named after its first offset
		part := span{max(s.from-first, 0), min(s.to-first, putFile)}
		if err != nil || part.from >= part.to {
			continue
		}
		path := filepath.Join(log, entry.Name())
		evictPart(path, part, process, mappings(maps, path, part))
	}
}

// evictPart drops a part of a file, which a process has mapped at some addresses, and checks that it is gone.
func evictPart(path string, part span, process int, addresses []span) {
	f := must.Get(os.Open(path))
	defer f.Close() //nolint:errcheck // nothing is written
	cached := 1.0
	for tries := 0; cached > mostCached; tries++ {
		must.Hold(tries < 5, "%.0f %% of the backlog in %s stay in the page cache", 100*cached, path)
		must.Do(f.Sync()) // The kernel keeps dirty pages.
		for _, a := range addresses {
			pageOut(process, a)
		}
		must.Do(unix.Fadvise(int(f.Fd()), part.from, part.to-part.from, unix.FADV_DONTNEED))
		cached = cachedShare(f, part)
	}
}

// cachedShare returns how much of a part of a file is in the page cache, from 0 to 1.
func cachedShare(f *os.File, part span) float64 {
	mapped := must.Get(unix.Mmap(int(f.Fd()), part.from, int(part.to-part.from), unix.PROT_READ, unix.MAP_SHARED))
	pages := make([]byte, len(mapped)/os.Getpagesize())
	_, _, errno := unix.Syscall(unix.SYS_MINCORE,
		uintptr(unsafe.Pointer(&mapped[0])), uintptr(len(mapped)), uintptr(unsafe.Pointer(&pages[0])))
	must.Hold(errno == 0, "ask which pages of %s are in memory: %w", f.Name(), errno)
	must.Do(unix.Munmap(mapped))
	return 1 - float64(bytes.Count(pages, []byte{0}))/float64(len(pages))
}

// mappings returns the addresses at which a part of a file lies, given the text of /proc/PID/maps.
func mappings(maps, path string, part span) (addresses []span) {
	for line := range strings.Lines(maps) {
		var begin, end, offset int64
		var rights string
		if !strings.HasSuffix(line, " "+path+"\n") {
			continue
		}
		must.Get(fmt.Sscanf(line, "%x-%x %s %x", &begin, &end, &rights, &offset))
		if m := (span{max(begin, begin+part.from-offset), min(end, begin+part.to-offset)}); m.from < m.to {
			addresses = append(addresses, m)
		}
	}
	return addresses
}

// pageOut has the kernel reclaim the pages at some addresses of another process: fadvise spares pages that are mapped.
func pageOut(process int, addresses span) {
	vector := &[2]uintptr{uintptr(addresses.from), uintptr(addresses.to - addresses.from)}
	_, _, errno := unix.Syscall6(unix.SYS_PROCESS_MADVISE,
		uintptr(process), uintptr(unsafe.Pointer(vector)), 1, unix.MADV_PAGEOUT, 0, 0)
	must.Hold(errno == 0, "drop the mapped pages of the log, which needs root and Linux 5.10: %w", errno)
}
