package commitlog_test

import (
	"bytes"
	"errors"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/commitlog"
)

// largeFiles are longer than what a start after a crash looks at after the end.
func largeFiles() commitlog.Options {
	o := options()
	o.FileSize = 80 << 20
	return o
}

// TestAStartReadsWhatWasWritten: after what the checkpoint says may have been written nothing is looked for, as it is reserved
// only. After another program, which has left the checkpoint as it was or knows no such part of it, everything is read.
func TestAStartReadsWhatWasWritten(t *testing.T) {
	if testing.Short() {
		t.Skip("-short leaves out large files; make test-long writes them")
	}
	const far = 70 << 20
	for name, tc := range map[string]struct {
		file string // written by another program
		at   int64
		data string
		read int64
	}{
		"ours":                {"/abort", 0, "", 4},
		"release 1":           {"/checkpoint", 4048, string(make([]byte, 12)), far},
		"a broker was killed": {"/abort", 0, "12345" + strings.Repeat("\n", 40), far},
	} {
		t.Run(name, func(t *testing.T) {
			fsys := memfs.New()
			l, _ := open(t, fsys, largeFiles())
			end := fill(t, l, 5)[4]
			closeLog(t, l, false)
			f, err := fsys.OpenFile(root+"/commitlog/"+mappedfile.Name(0), 2, 0)
			testkit.Must(t, err)
			_, err = f.WriteAt([]byte("torn"), end)
			testkit.Must(t, err)
			_, err = f.WriteAt([]byte("x"), end+far-1)
			testkit.Must(t, err)
			testkit.Must(t, f.Close())
			f, err = fsys.OpenFile(root+tc.file, 2, 0)
			testkit.Must(t, err)
			_, err = f.WriteAt([]byte(tc.data), tc.at)
			testkit.Must(t, err)
			testkit.Must(t, f.Close())
			l, r := open(t, fsys, largeFiles())
			if r.End != end || r.TruncatedBytes != tc.read {
				t.Errorf("the end is %d, want %d; %d bytes removed behind it, want %d", r.End, end, r.TruncatedBytes, tc.read)
			}
			closeLog(t, l, true)
		})
	}
}

// TestTheWriteLimitGrowsAheadOfTheLog: a crash at any time finds everything, also after a truncation.
func TestTheWriteLimitGrowsAheadOfTheLog(t *testing.T) {
	if testing.Short() {
		t.Skip("-short leaves out large files; make test-long writes them")
	}
	fsys := memfs.New()
	l, _ := open(t, fsys, largeFiles())
	body := sized(0, 1<<20)
	for i := range 100 {
		end := put(t, l, bytes.Clone(body)).Next
		if i%33 != 32 {
			continue
		}
		left, r := open(t, fsys.CrashClone(memfs.All), largeFiles())
		if r.End != end || len(r.Rot) > 0 {
			t.Errorf("after %d bytes a start finds %d, %v", end, r.End, r.Rot)
		}
		closeLog(t, left, false)
	}
	testkit.Must(t, l.Truncate(1<<20))
	end := put(t, l, bytes.Clone(body)).Next
	left, r := open(t, fsys.CrashClone(memfs.All), largeFiles())
	if r.End != end {
		t.Errorf("after a truncation and %d bytes a start finds %d", end, r.End)
	}
	closeLog(t, left, false)
	closeLog(t, l, true)
}

// TestAPowerLossLeavesNothingBeyondTheWriteLimit: a page far behind a hole has come to the disk, and the limit that
// covers it has not. Later records could end where one in that page begins.
func TestAPowerLossLeavesNothingBeyondTheWriteLimit(t *testing.T) {
	if testing.Short() {
		t.Skip("-short leaves out large files; make test-long writes them")
	}
	for name, durable := range map[string]int{"the log ends before the limit": 1, "it ends after it": 34} {
		t.Run(name, func(t *testing.T) {
			fsys, o, rec := memfs.New(), largeFiles(), sized(0, 1<<20)
			l, _ := open(t, fsys, o)
			for range durable {
				put(t, l, bytes.Clone(rec))
			}
			flushNow(t, l)
			end := l.End()
			left := powerLoss(fsys)
			closeLog(t, l, true)
			name := root + "/commitlog/" + mappedfile.Name(0)
			f, err := left.OpenFile(name, 2, 0)
			testkit.Must(t, err)
			_, err = f.WriteAt(rec, 75<<20)
			testkit.Must(t, errors.Join(err, f.Sync(), f.Close()))

			o.BootID = "boot-2"
			l, r := open(t, left, o)
			defer closeLog(t, l, true)
			behind := testkit.ReadFile(t, powerLoss(left), name)[end:]
			if r.End != end || bytes.Count(behind, []byte{0}) != len(behind) {
				t.Errorf("the log ends at %d, want %d and only zeros after it", r.End, end)
			}
			if r.TruncatedBytes != 0 {
				t.Errorf("the start has read %d bytes behind the end", r.TruncatedBytes)
			}
		})
	}
}
