package delivery

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/waiting"
)

const (
	listedAt  = 1_800_000_000_000
	smallFile = 2*unitSize + blankSize + 8
)

// listThree lists two messages of one second, and one that RocketMQ has to roll; the queue ends at 10.
func listThree(f TimerFiles) error {
	last := waiting.Entry{Ref: waiting.Ref{QueueOffset: 9}, Offset: 0x900, Size: 0x100}
	return f.List(last, time.UnixMilli(listedAt), func(add AddTimer) (err error) {
		for i, delay := range []int64{2500, 3000, 2 * rollAfter} {
			err = errors.Join(err, add(waiting.Entry{Offset: int64(i) << 8, Size: 0x100, Due: listedAt + delay}, listedAt))
		}
		return err
	})
}

func (f TimerFiles) content(name string) string {
	b, _ := durable.ReadFile(f.FS, f.path(name))
	return string(b)
}

func (f TimerFiles) list() string {
	return f.content(timerLog+"/"+mappedfile.Name(0)) + f.content(timerLog+"/"+mappedfile.Name(smallFile))
}

func TestFormatHasTheTimerFiles(t *testing.T) {
	f := TimerFiles{memfs.New(), "/s", smallFile}
	page, err := os.ReadFile("../derived/waiting/FORMAT.md")
	if err = errors.Join(err, listThree(f)); err != nil {
		t.Fatal(err)
	}
	for name, b := range map[string]string{"timerlog": f.list(), "timercheck": f.content(timerCheck)[:56]} {
		if text := hex.EncodeToString([]byte(b)); !strings.Contains(strings.Join(strings.Fields(string(page)), ""), name+text) {
			t.Errorf("FORMAT.md lacks: %s %s", name, text)
		}
	}
}

func TestCrashPointsOfTheTimerFiles(t *testing.T) {
	const old = "RocketMQ's"
	for step, reached := 1, true; reached; step++ {
		for _, failure := range []memfs.Action{memfs.FailBefore(nil), memfs.FailAfter(nil)} {
			fsys := memfs.New()
			f := TimerFiles{fsys, "/s", smallFile}
			err := errors.Join(durable.MkdirAll(fsys, "/s/config"), durable.MkdirAll(fsys, "/s/timerlog"))
			for _, name := range []string{timerCheck, timerWheel, timerWheel + ".52", timerLog + "/" + mappedfile.Name(0)} {
				err = errors.Join(err, durable.WriteFile(fsys, f.path(name), []byte(old)))
			}
			if err != nil {
				t.Fatal(err)
			}
			var left []*memfs.FS
			at := fsys.Ops() + step
			fsys.SetHook(func(op memfs.Op) memfs.Action {
				if op.Seq != at {
					return memfs.Proceed
				}
				left = append(left, fsys.CrashClone(memfs.OnlySynced), fsys.CrashClone(memfs.Torn(uint32(step))))
				return failure
			})
			_ = listThree(f) == nil && f.StartAt(3, time.Now()) == nil && listThree(f) == nil
			reached = left != nil
			for _, disk := range append(left, fsys.CrashClone(memfs.All), fsys.CrashClone(memfs.OnlySynced)) {
				f.FS = disk
				check, list, wheels := f.content(timerCheck), f.list(), f.content(timerWheel)+f.content(timerWheel+".52")
				listed := len(check) == checkSize && binary.BigEndian.Uint64([]byte(check[16:])) == 10
				if check == old && wheels != old+old || wheels != "" && list != old || listed && len(list) != 2*smallFile {
					t.Fatalf("step %d leaves the checkpoint %.32q, the list %q and the wheels %q", step, check, list, wheels)
				}
			}
		}
	}
}

func TestTheBrokersFileSizeOutlastsItsList(t *testing.T) {
	fsys := memfs.New()
	if err := errors.Join(durable.MkdirAll(fsys, "/s"), listThree(TimerFiles{fsys, "/s", smallFile})); err != nil {
		t.Fatal(err)
	}
	var left []*memfs.FS
	fsys.SetHook(func(op memfs.Op) memfs.Action {
		left = append(left, fsys.CrashClone(memfs.OnlySynced), fsys.CrashClone(memfs.Torn(uint32(op.Seq))))
		return memfs.Proceed
	})
	if err := (TimerFiles{FS: fsys, Root: "/s"}).StartAt(3, time.Now()); err != nil {
		t.Fatal(err)
	}
	for i, disk := range left {
		f := TimerFiles{FS: disk, Root: "/s"}
		if err := listThree(f); err != nil || len(f.list()) != 2*smallFile {
			t.Fatalf("crash %d: a list of %d bytes, %v", i, len(f.list()), err)
		}
	}
}
