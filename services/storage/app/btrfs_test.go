package app

import (
	"bytes"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
)

// btrfs is a file system in a file: one that takes a new block for each write, and reads none that is not what was written.
type btrfs struct {
	t          *testing.T
	image, dir string
}

// onBtrfs gives the node such a disk of that many MiB.
func (n *node) onBtrfs(t *testing.T, size int64) *btrfs {
	t.Helper()
	root := t.TempDir()
	d := &btrfs{t: t, image: filepath.Join(root, "image"), dir: filepath.Join(root, "disk")}
	if _, err := exec.LookPath("mkfs.btrfs"); err != nil || os.Getuid() != 0 {
		t.Skipf("a btrfs of its own needs root and btrfs-progs; TestAFileTruncatedUnderItsMap needs neither: %v", err)
	}
	testkit.Must(t, errors.Join(os.WriteFile(d.image, nil, 0o600), os.Truncate(d.image, size<<20), os.Mkdir(d.dir, 0o755)))
	d.run("mkfs.btrfs", "-q", "--mixed", "-d", "single", "-m", "single", d.image) // so that what is freed is free for all
	if out, err := exec.CommandContext(t.Context(), "mount", "-o", "loop", d.image, d.dir).CombinedOutput(); err != nil {
		t.Skipf("this machine mounts no btrfs from a file: %v %s", err, out)
	}
	t.Cleanup(func() {
		n.end()
		if out, err := exec.Command("umount", d.dir).CombinedOutput(); err != nil {
			t.Errorf("unmount: %v %s", err, out)
		}
	})
	n.cfg.StorePathRootDir = filepath.Join(d.dir, "store")
	return d
}

func (d *btrfs) run(name string, args ...string) {
	d.t.Helper()
	if out, err := exec.CommandContext(d.t.Context(), name, args...).CombinedOutput(); err != nil {
		d.t.Fatalf("%s: %v %s", name, err, out)
	}
}

// spoil changes a byte of the disk where it holds data, while nothing has it mounted.
func (d *btrfs) spoil(data []byte) {
	d.t.Helper()
	d.run("umount", d.dir)
	all, err := os.ReadFile(d.image)
	testkit.Must(d.t, err)
	f, err := os.OpenFile(d.image, os.O_WRONLY, 0)
	testkit.Must(d.t, err)
	copies := 0 // each flush of a page has written another one, and only the last counts
	for rest := all; err == nil; copies++ {
		i := bytes.Index(rest, data)
		if i < 0 {
			break
		}
		_, err = f.WriteAt([]byte{data[0] + 1}, int64(len(all)-len(rest)+i))
		rest = rest[i+1:]
	}
	if err := errors.Join(err, f.Close()); err != nil || copies == 0 {
		d.t.Fatalf("%d copies of these bytes on the disk: %v", copies, err)
	}
	d.run("mount", "-o", "loop", d.image, d.dir)
}

// fill takes the disk's space and returns what gives it back.
func (d *btrfs) fill() (free func()) {
	d.t.Helper()
	name := filepath.Join(d.dir, "filler")
	f, err := os.Create(name)
	testkit.Must(d.t, err)
	for piece := noise(1 << 20); err == nil; {
		if _, err = f.Write(piece); err != nil && len(piece) > 4096 {
			piece, err = piece[:len(piece)/2], nil
		}
	}
	_ = f.Sync() // the disk is full
	_ = f.Close()
	return func() {
		d.t.Helper()
		if err := os.Remove(name); err != nil {
			d.t.Error(err)
		}
		d.run("sync", "-f", d.dir)
	}
}

// TestAFullCopyOnWriteDisk: what was reserved needs new blocks all the same when it is written. That is the status DISK_FULL, with
// either way to flush, and puts go on when there is space.
func TestAFullCopyOnWriteDisk(t *testing.T) {
	for _, flush := range []string{asyncFlush, syncFlush} {
		t.Run(flush, func(t *testing.T) {
			const size = 20 << 10
			n := alone(t, largerFiles, func(c *Config) { c.FlushDiskType = flush })
			d := n.onBtrfs(t, 256)
			n.spawn().awaitWritable()
			for range 10 {
				n.put(noise(size), func(r *storagev1.PutRequest) { r.Message.QueueId = new(int32) })
			}
			n.awaitDispatched(n.end64())
			testkit.Eventually(t, "queues on the disk: their folders could not be made on a full one", func() bool {
				_, err := os.Stat(filepath.Join(n.cfg.StorePathRootDir, "consumequeue", "TopicTest", "0"))
				return err == nil
			})
			free := d.fill()
			n.fillDisk(size)
			n.readsFirst(size)
			end := n.end64()
			n.kill()
			n.spawn() // nothing was freed
			n.awaitEnd(end)
			n.readsFirst(size)
			pid := n.cmd.Process.Pid
			free()
			n.awaitWritable()
			testkit.Eventually(t, "puts with space again", func() bool {
				return n.put(noise(size)).GetStatus() == storagev1.PutStatus_PUT_STATUS_PUT_OK
			})
			for range 300 {
				if r := n.put(noise(size)); r.GetStatus() != storagev1.PutStatus_PUT_STATUS_PUT_OK {
					t.Fatalf("put: %v", r)
				}
			}
			n.awaitDispatched(n.end64())
			n.clean()
			if n.cmd.Process.Pid != pid {
				t.Error("the process is another one")
			}
		})
	}
}

// TestASectorThatCannotBeRead is damage like any other: the node starts, says where, reads the rest and is repaired.
func TestASectorThatCannotBeRead(t *testing.T) {
	nodes := group(t, asyncMaster, 1)
	master, s := nodes[0], nodes[1]
	d := s.onBtrfs(t, 256)
	master.start()
	s.spawn()
	all := master.awaitWritable().putSome(300)
	s.awaitEnd(master.end64())
	s.halt()
	s.spoil(d, all[20]) // in a file that is closed
	s.spoil(d, all[290])
	s.spawn()
	repairsUnreadable(t, master, s, all, 20, 290)
}

// spoil makes the beginning of a record's body unreadable.
func (n *node) spoil(d *btrfs, r *storagev1.PutResult) {
	n.t.Helper()
	size := int64(n.cfg.MappedFileSizeCommitLog)
	b, err := os.ReadFile(filepath.Join(n.cfg.StorePathRootDir, "commitlog", mappedfile.Name(r.GetOffset()-r.GetOffset()%size)))
	testkit.Must(n.t, err)
	at := r.GetOffset() % size
	d.spoil(b[at+20 : at+300])
}

// TestAFileTruncatedUnderItsMap: to a process that is a sector which cannot be read, on every file system.
func TestAFileTruncatedUnderItsMap(t *testing.T) {
	nodes := group(t, asyncMaster, 1)
	master, s := nodes[0], nodes[1]
	master.start()
	s.start()
	all := master.awaitWritable().putSome(300)
	s.awaitEnd(master.end64())
	s.awaitDispatched(master.end64())
	page, size := int64(os.Getpagesize()), int64(s.cfg.MappedFileSizeCommitLog)
	if all[299].GetOffset() < size {
		t.Fatal("the log has one file only")
	}
	testkit.Must(t, os.Truncate(filepath.Join(s.cfg.StorePathRootDir, "commitlog", mappedfile.Name(0)), all[20].GetOffset()/page*page))
	repairsUnreadable(t, master, s, all, 20)
}

// repairsUnreadable reads the places of s that cannot be read, and has them repaired.
func repairsUnreadable(t *testing.T, master, s *node, all []*storagev1.PutResult, bad ...int) {
	t.Helper()
	for _, i := range bad {
		_, err := s.message().GetByOffset(t.Context(), &storagev1.GetByOffsetRequest{Offset: all[i].GetOffset()})
		if e := asError(err); e.Reason != "RECORD_CORRUPT" || !strings.Contains(e.Error(), "cannot read") || !strings.Contains(e.Error(), "commitlog/0000") {
			t.Errorf("a record that cannot be read: %v", err)
		}
	}
	if k := s.status().GetDamage(); k.GetRecords() < int64(len(bad)) {
		t.Errorf("the node knows of %v", k)
	}
	damages, _, err := s.scrub(&storagev1.ScrubRequest{})
	if err != nil || len(damages) < len(bad) {
		t.Errorf("a scrub: %v, %v", damages, err)
	}
	ranges, sum, err := s.repair(&storagev1.RepairRequest{Source: master.cfg.Listen})
	if err != nil || sum.GetRepaired() == 0 || sum.GetLeft() != 0 {
		t.Fatalf("repair: %v, %v, %v", ranges, sum, err)
	}
	if k := s.status().GetDamage(); k.GetRecords() != 0 {
		t.Errorf("the node still knows of %v", k)
	}
	s.readsAllBut(all)
	s.clean()
	same(t, master, s)
}
