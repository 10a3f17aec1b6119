package failover

import (
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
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
