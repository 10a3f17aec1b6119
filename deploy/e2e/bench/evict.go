package main

import (
	"errors"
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
		for _, m := range mappings(maps, path, part) {
			pageOut(process, m)
		}
		f := must.Get(os.Open(path))
		must.Do(errors.Join(unix.Fadvise(int(f.Fd()), part.from, part.to-part.from, unix.FADV_DONTNEED), f.Close()))
	}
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
