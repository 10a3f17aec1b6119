//go:build !portable

package vfs_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/tandemlog/tandem/pkg/identity"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// volume is a real file system in a file.
type volume struct{ image, dir string }

// newVolume skips the test on a machine that cannot make or mount the file system.
func newVolume(t *testing.T, kind, dir string) volume {
	t.Helper()
	if testing.Short() {
		t.Skip("it makes a file system")
	}
	v := volume{filepath.Join(t.TempDir(), "image"), dir}
	script := `truncate -s 320M "$1" && mkfs.$0 -q "$1" && mkdir -p "$2" && mount -o loop "$1" "$2"`
	if out, err := exec.Command("sh", "-c", script, kind, v.image, v.dir).CombinedOutput(); err != nil {
		t.Skipf("%v: %s", err, out)
	}
	t.Cleanup(func() { _ = syscall.Unmount(v.dir, 0) })
	return v
}

func shell(t *testing.T, script string, args ...string) {
	t.Helper()
	if out, err := exec.Command("sh", append([]string{"-ec", script, "sh"}, args...)...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

func TestANewMountIsANewRun(t *testing.T) {
	for _, kind := range []string{"ext4", "xfs", "btrfs"} {
		t.Run(kind, func(t *testing.T) {
			root, bound := t.TempDir(), t.TempDir()
			v := newVolume(t, kind, filepath.Join(root, "commitlog"))
			own, above := vfs.Run(v.dir), vfs.Run(root)
			shell(t, `mount --bind "$1" "$2"`, v.dir, bound)
			throughBind := vfs.Run(bound)
			testkit.Must(t, syscall.Unmount(bound, 0))
			if throughBind != own {
				t.Errorf("%q has become %q by a bind mount", own, throughBind)
			}
			// The open descriptor keeps the loop device, so that only the mount changes.
			shell(t, `device=$(findmnt -no SOURCE "$1"); exec 3<$device; umount "$1"; mount $device "$1"`, v.dir)
			if identity.SameRun(own, vfs.Run(v.dir)) || identity.SameRun(above, vfs.Run(root)) {
				t.Errorf("after a new mount, %q is %q, and %q is %q", own, vfs.Run(v.dir), above, vfs.Run(root))
			}
		})
	}
}

func TestAReservedFileStaysUsableOnAFullXFS(t *testing.T) {
	const size = 128 << 20
	v := newVolume(t, "xfs", t.TempDir())
	f := disk{vfs.OS(), v.dir}.open(t, "log", create)
	testkit.Must(t, f.Allocate(size))
	free, err := vfs.OS().FreeSpace(v.dir)
	testkit.Must(t, err)
	testkit.Must(t, disk{vfs.OS(), v.dir}.open(t, "other", create).Allocate(free-16<<20))
	if err := f.Allocate(size); err != nil {
		t.Errorf("the reserved file: %v", err)
	}
	if err := f.Allocate(2 * size); !vfs.IsScarce(err) {
		t.Errorf("a larger size: %v", err)
	}
}

func TestLostAndFoundIsNotListed(t *testing.T) {
	dir := t.TempDir()
	testkit.Must(t, os.Mkdir(filepath.Join(dir, "lost+found"), 0))
	if found, err := vfs.OS().ReadDir(dir); err != nil || len(found) > 0 {
		t.Errorf("%v, %v", found, err)
	}
}
