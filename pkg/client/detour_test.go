package client_test

import (
	"errors"
	"io"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
)

// The master has 160 messages and sends readers to the slave up to 96.
func TestReadersGoToASlaveAndBack(t *testing.T) {
	t.Parallel()
	for name, tc := range map[string]struct {
		has     int
		answer  func(*client.GetResponse) error
		unnamed bool
		want    string // who serves each 32 messages
		calls   int    // at the slave, at most
	}{
		"has them":          {has: 96, want: "mssmm", calls: 2},
		"lags":              {has: 64, want: "msmmm", calls: 2},
		"is far behind":     {has: 1, want: "mmmmm", calls: 1},
		"is not an address": {has: 96, unnamed: true, want: "mmmmm"},
		"fails":             {want: "mmmmm", calls: 1, answer: func(*client.GetResponse) error { return io.EOF }},
		"hangs":             {want: "mmmmm", calls: 1, answer: func(*client.GetResponse) error { <-t.Context().Done(); return nil }},
		"has removed them": {want: "mmmmm", calls: 1, answer: func(r *client.GetResponse) error {
			r.Status, r.MinQueueOffset, r.NextQueueOffset = storagev1.GetStatus_GET_STATUS_OFFSET_TOO_SMALL, 90, 90
			return nil
		}},
	} {
		for _, way := range []string{"Get", "Tail"} {
			t.Run(name+"/"+way, func(t *testing.T) {
				t.Parallel()
				master, slave := clienttest.Start(t, clienttest.Options{}), clienttest.Start(t, clienttest.Options{})
				put(t, master, 0, 160)
				put(t, slave, 100_000, 100_000+tc.has)
				slave.OnGet(tc.answer)
				master.OnGet(func(r *client.GetResponse) error {
					if r.GetNextQueueOffset() < 96 {
						r.SlaveHints = []*storagev1.SlaveHint{{Address: slave.Addr(), UntilQueueOffset: 96}}
					}
					return nil
				})
				c := dial(t, client.Options{}, master, slave)
				if tc.unnamed {
					c = dial(t, client.Options{}, master)
				}
				if got := servers(t, c.Reader(), way); got != tc.want || slave.Calls("Get") > tc.calls {
					t.Errorf("served by %s with %d calls at the slave, want %s", got, slave.Calls("Get"), tc.want)
				}
			})
		}
	}
}

// servers reads 160 messages, each once and in order.
func servers(t *testing.T, r *client.Reader, way string) string {
	t.Helper()
	var by strings.Builder
	ctx, next := within(t, 30*time.Second), int64(0)
	see := func(m *client.StoredMessage) error {
		if m.GetQueueOffset() != next {
			t.Fatalf("message %d in place of %d", m.GetQueueOffset(), next)
		}
		next++
		if next%32 == 0 {
			by.WriteByte("ms"[m.GetMessage().GetBody()[0]-'0'])
		}
		if next == 160 {
			return io.EOF
		}
		return nil
	}
	var err error
	if way == "Tail" {
		err = r.Tail(ctx, client.TailOptions{Topic: "t", OnRetry: func(err error, _ time.Duration) { t.Error(err) }}, see)
	}
	for resp := new(client.GetResponse); err == nil; {
		resp, err = r.Get(ctx, &client.GetRequest{Topic: "t", QueueOffset: resp.GetNextQueueOffset()})
		if err == nil && resp.GetMaxQueueOffset() != 160 {
			t.Errorf("the queue ends at %d", resp.GetMaxQueueOffset())
		}
		for _, m := range resp.GetMessages() {
			err = see(m)
		}
	}
	if !errors.Is(err, io.EOF) {
		t.Fatal(err)
	}
	return by.String()
}
