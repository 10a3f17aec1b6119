//go:build !portable

package vfs

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

// Run names this run of the machine and of the disk that dir is on. As long as identity.SameRun says so, what was written to files of
// dir is there, synced or not: the page cache has it. Empty where the machine does not say. The numbers of file systems that lie on
// no disk of their own (overlay, btrfs) change with each mount and say nothing: there the machine alone counts.
func Run(dir string) string {
	boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	var st unix.Stat_t
	for unix.Stat(dir, &st) != nil && dir != filepath.Dir(dir) { // what is not there yet will be made on the disk of its parent
		dir = filepath.Dir(dir)
	}
	run := strings.TrimSpace(string(boot))
	dev := fmt.Sprintf("%d:%d", unix.Major(st.Dev), unix.Minor(st.Dev))
	for _, name := range []string{"diskseq", "../diskseq"} { // of a disk, of a partition
		if seq, err := os.ReadFile("/sys/dev/block/" + dev + "/" + name); err == nil {
			return run + " " + dev + "/" + strings.TrimSpace(string(seq))
		}
	}
	return run
}
