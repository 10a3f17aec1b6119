package app

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// TestPutOnAHungDisk: a put whose handler hangs in the disk ends at its deadline, with an unknown outcome, and is not
// sent again. A caller in the storage's process sees the same as one on the network.
func TestPutOnAHungDisk(t *testing.T) {
	t.Parallel()
	for name, direct := range map[string]bool{"direct": true, "network": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := alone(t, func(c *Config) { c.FlushDiskType = syncFlush })
			disk := n.inMemory()
			n.inBroker = direct
			n.start().awaitWritable()
			c, err := client.Dial(t.Context(), client.Options{Addresses: []string{n.cfg.Listen}})
			testkit.Must(t, err)
			defer c.Close()
			put := func(ctx context.Context, body string) error {
				m := &client.Message{Topic: "hung", QueueId: new(int32(0)), Body: []byte(body)}
				_, err := c.Producer(client.ProducerOptions{}).Put(ctx, m)
				return err
			}
			testkit.Must(t, put(t.Context(), "before"))

			hang := testkit.HangOn(t, disk, func(op memfs.Op) bool {
				return op.Kind == memfs.KindWritev && strings.Contains(op.Name, "commitlog")
			})
			hang.Meanwhile("a put with a deadline", func() error {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				if err := put(ctx, "hung"); !errors.Is(err, client.ErrOutcomeUnknown) {
					t.Errorf("the put ends with %v", err)
				}
				return nil
			})
			hang.Await()
			hang.End()
			testkit.Must(t, put(t.Context(), "after"))
			n.awaitQueued("hung", 3)
			n.wantBodies("hung", "before", "hung", "after")
		})
	}
}
