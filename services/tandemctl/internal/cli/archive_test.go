package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/archive"
	"github.com/tandemlog/tandem/services/internal/archive/bucket"
	"github.com/tandemlog/tandem/services/internal/archive/newfolder"
	"github.com/tandemlog/tandem/services/internal/archive/object"
	"github.com/tandemlog/tandem/services/internal/archive/remote"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// archiveFolder returns an archive with a point at second 1 and a message at second 2, and the file of its tail.
func archiveFolder(t *testing.T) (dir, tail string) {
	t.Helper()
	dir = t.TempDir()
	b, err := bucket.Open(bucket.Config{URL: dir})
	if err != nil {
		t.Fatal(err)
	}
	a, epoch := remote.New(b, remote.Log{Cluster: "c", Broker: "a", ID: 0xab}), epochs.Key{Number: 1, ID: 0xab}
	write := func(kind archive.Kind, to int, time int64, body []byte) string {
		n := archive.Name{Kind: kind, Range: archive.Range{To: int64(to)}, Epoch: epoch, Time: time}
		if n, _, err = a.Write(t.Context(), n, body); err != nil {
			t.Fatal(err)
		}
		return filepath.Join(dir, a.Key(n))
	}
	point := object.Point{FileSize: 4096, Tables: map[string][]byte{}}
	for _, name := range newfolder.Tables {
		point.Tables[name] = []byte("{}")
	}
	log := record.Append(nil, &record.Draft{Topic: "T"}, false)
	record.Stamp(log, 0, 0, 2000)
	write(archive.KindEpoch, 0, 0, object.EncodeHistory(epochs.History{epoch.EntryAt(0)}))
	write(archive.KindPoint, 0, 1000, point.Encode())
	return dir, write(archive.KindTail, len(log), 3000, log)
}

// checker returns a function that runs a command, and checks its exit code and a part of its output.
func checker(t *testing.T) func(code int, want string, args ...string) result {
	return func(code int, want string, args ...string) result {
		t.Helper()
		r := ctl(t, "", "", args...)
		if r.code != code || !strings.Contains(strings.Join(strings.Fields(r.out+r.err), " "), want) {
			t.Errorf("%v: %+v, want %d and %q", args, r, code, want)
		}
		return r
	}
}

// addObject writes a further object into the result of archiveFolder.
func addObject(t *testing.T, dir string, n archive.Name, body []byte) {
	t.Helper()
	b, err := bucket.Open(bucket.Config{URL: dir})
	if err == nil {
		_, _, err = remote.New(b, remote.Log{Cluster: "c", Broker: "a", ID: 0xab}).Write(t.Context(), n, body)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func TestArchiveChooseSettlesTwoHistories(t *testing.T) {
	dir, _ := archiveFolder(t)
	check := checker(t)
	other := epochs.History{{Epoch: 1, ID: 0xab}, {Epoch: 2, ID: 0xcd}}
	addObject(t, dir, archive.Name{Kind: archive.KindEpoch, Epoch: other.Last().Key(), Time: 1500}, object.EncodeHistory(other))
	check(exitUsage, "needs --epoch", "archive", "choose", "--archive", dir)
	check(exitFailed, "no such epoch", "archive", "choose", "--archive", dir, "--epoch", "ef", "-y")
	check(exitFailed, "not confirmed", "archive", "choose", "--archive", dir, "--epoch", "ab")
	check(exitFailed, "choose one with --epoch", "restore", "--archive", dir, t.TempDir())
	check(exitOK, "dismissed epochs: 00000000000000cd", "archive", "choose", "--archive", dir, "--epoch", "ab", "-y")
	check(exitOK, "92 B of log", "restore", "--archive", dir, t.TempDir())
}

func TestOnlyAllowDamageGivesAnArchivedRecordUp(t *testing.T) {
	dir, _ := archiveFolder(t)
	check, folder := checker(t), t.TempDir()
	damaged := record.Append(nil, &record.Draft{Topic: "T"}, false)
	damaged[5] ^= 1
	addObject(t, dir, archive.Name{
		Kind: archive.KindTail, Range: archive.Range{From: 92, To: 184}, Epoch: epochs.Key{Number: 1, ID: 0xab},
	}, damaged)
	check(exitFailed, "--allow-damage", "archive", "verify", dir)
	check(exitFailed, "--allow-damage", "restore", "--archive", dir, folder)
	check(exitOK, "verified", "archive", "verify", dir, "--allow-damage")
	check(exitOK, "whose messages are lost: 1", "restore", "--archive", dir, "--allow-damage", folder)
}

func TestArchiveCommands(t *testing.T) {
	dir, tail := archiveFolder(t)
	check := checker(t)
	const second1 = "1970-01-01T00:00:01.000Z"
	check(exitOK, "c a 00000000000000ab 00000000000000ab "+second1+" "+second1+" 1970-01-01T00:00:03.000Z",
		"archive", "list", "--archive", dir)
	check(exitOK, "verified", "archive", "verify", dir)
	check(exitOK, "restored: a of cluster c as of 1970-01-01 00:00:02.000 UTC, 92 B of log",
		"restore", "--archive", dir, t.TempDir())
	check(exitOK, "100%", "restore", "--archive", dir, "--progress", "--epoch", "ab", t.TempDir())
	check(exitFailed, "oldest_time="+second1, "restore", "--archive", dir, "--time", "5", t.TempDir())
	check(exitFailed, "not empty", "restore", "--archive", dir, dir)
	check(exitFailed, "no archive at this address", "archive", "list", t.TempDir())
	check(exitFailed, "does not exist", "archive", "list", filepath.Join(dir, "none"))
	check(exitFailed, "has=[c/a/00000000000000ab]", "archive", "list", dir, "--broker", "b")

	addObject(t, dir, archive.Pin(epochs.Key{Number: 1, ID: 0xcd}, 4096, time.Now().UnixMilli()), nil)
	check(exitFailed, "not confirmed", "archive", "unpin", "--archive", dir, "cd")
	check(exitOK, "pinned below offset 4096 by the restored log 00000000000000cd", "archive", "list", dir)
	check(exitOK, "writes to another archive", "archive", "unpin", "--archive", dir, "-y", "cd")
	check(exitFailed, "pins no messages in this archive", "archive", "unpin", "--archive", dir, "-y", "cd")
	check(exitOK, `"pins":[]`, "archive", "list", dir, "-o", "json")

	if err := os.Truncate(tail, 100); err != nil {
		t.Fatal(err)
	}
	var summary struct {
		Broker   string
		Problems []struct{ Reason string }
	}
	r := check(exitFailed, "is damaged", "archive", "verify", dir, "-o", "json")
	if err := json.Unmarshal([]byte(r.out), &summary); err != nil || summary.Broker != "a" ||
		len(summary.Problems) != 1 || summary.Problems[0].Reason != "ARCHIVE_DAMAGED" {
		t.Errorf("%s: %v", r.out, err)
	}
	folder := t.TempDir()
	check(exitFailed, "restore with --time "+second1, "restore", "--archive", dir, folder)
	check(exitOK, `"end":0`, "restore", "--archive", dir, "--time", second1, "-o", "json", folder)
}

func TestArchiveCommandLines(t *testing.T) {
	dir := t.TempDir()
	for want, args := range map[string][]string{
		"need --archive":        {"restore", "--time", "1h", "a.tar", dir},
		"takes one folder":      {"restore", "--archive", dir, ""},
		"--time is empty":       {"restore", "--archive", dir, "--time", "", dir},
		"is not a time":         {"restore", "--archive", dir, "--time", "yesterday", dir},
		"is for a backup":       {"restore", "--archive", dir, "--dry-run", dir},
		"is not an epoch id":    {"restore", "--archive", dir, "--epoch", "x", dir},
		"no address of an":      {"restore", "--archive", "", dir},
		"is not a log id":       {"archive", "unpin", "--archive", dir, "x"},
		"takes one archive":     {"archive", "list"},
		"a user or a password":  {"archive", "verify", "s3://key:hidden@bucket"},
		"has an unknown option": {"archive", "list", "s3://bucket?secret=hidden"},
	} {
		r := ctl(t, "", "", args...)
		if r.code != exitUsage || !strings.Contains(r.err, want) || strings.Contains(r.err, "hidden") {
			t.Errorf("%v: %+v", args, r)
		}
	}
}
