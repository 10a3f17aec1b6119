package failover

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/internal/rig"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
)

// sound is three messages in two queues.
func sound() judge.Image {
	return judge.Image{{record(0, 0), record(2, 400)}, {record(1, 200)}, {}, {}}
}

func record(number int, offset int64) judge.Shown {
	return judge.Shown{Number: number, Offset: offset}
}

func expect(t *testing.T, h *history, want string) {
	t.Helper()
	got := strings.Join(h.bad, "\n")
	if want == "" && got != "" || !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestReaders(t *testing.T) {
	for _, tc := range []struct {
		name   string
		change func(*reader)
		want   string
	}{
		{"sound", func(*reader) {}, ""},
		{"vanished", func(r *reader) { r.seen[1][0] = record(3, 200) }, "lost: message 3"},
		{"garbage", func(r *reader) { r.take(0, &storagev1.StoredMessage{QueueOffset: 2}) }, "not what was sent"},
		{"gap", func(r *reader) { r.take(0, stand(3, 9)) }, "has got 3 where 2 was due"},
		{"again", func(r *reader) { r.take(0, stand(1, 2)) }, "has got 1 where 2 was due"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			r := newReader("reader", nil)
			r.seen = sound()
			tc.change(r)
			h := &history{}
			h.checkReader(r, sound())
			expect(t, h, tc.want)
		})
	}
}

// stand is message number as it stands at a queue offset.
func stand(queueOffset int64, number int) *storagev1.StoredMessage {
	return &storagev1.StoredMessage{QueueOffset: queueOffset, Message: &storagev1.Message{Body: rig.Body(number)}}
}

func TestFiles(t *testing.T) {
	write := func(dir, name, content string) {
		t.Helper()
		name = filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	read := func(dir string) (log, units map[string][]byte) {
		return logFiles(dir, 0, 7), rig.QueueUnits(dir, 0)
	}
	const (
		one  = "commitlog/00000000000000000000"
		two  = "commitlog/00000000000000000005"
		tree = "consumequeue/t/0/00000000000000000000"
	)
	zeros := strings.Repeat("\x00", rig.UnitSize)
	entry := strings.Repeat("u", rig.UnitSize)
	a := t.TempDir()
	write(a, one, "abcde")
	write(a, two, "fg\x00\x00\x00")
	write(a, tree, entry+zeros)
	for _, tc := range []struct{ name, file, content, want string }{
		{"behind the ends", two, "fgxyz", ""},
		{"a file made ahead", "commitlog/00000000000000000010", "?", ""},
		{"an empty queue", "consumequeue/t/1/00000000000000000000", zeros, ""},
		{"log", two, "fx\x00\x00\x00", "n1: log file 00000000000000000005 has other bytes"},
		{"short log", two, "f", "has other bytes"},
		{"unit", tree, strings.Repeat("v", rig.UnitSize), "n1: queue t/0 has other bytes"},
		{"one unit more", tree, entry + entry, "has other bytes"},
		{"one queue more", "consumequeue/t/1/00000000000000000000", entry, "queue t/1 is not on n0"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			b := t.TempDir()
			write(b, one, "abcde")
			write(b, two, "fg\x00\x00\x00")
			write(b, tree, entry)
			write(b, tc.file, tc.content)
			h := &history{}
			la, ua := read(a)
			lb, ub := read(b)
			h.same("n1", "log file", la, lb)
			h.same("n1", "queue", ua, ub)
			expect(t, h, tc.want)
		})
	}
}
