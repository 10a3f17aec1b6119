package cluster

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// TestTurn turns each node of a running group into a broker and back. All puts stay, and the proxy keeps its port.
func TestTurn(t *testing.T) {
	ctx, bin := t.Context(), t.TempDir()
	_, err := Output(ctx, "../../../../services", "go", "build", "-o", bin,
		"./storage", "./configsync", "./proxy", "./broker")
	testkit.Must(t, err)
	l := NewLauncher(bin, t.TempDir())
	defer l.Close()
	c, err := l.Start(ctx, 3, "mappedFileSizeCommitLog=8MiB")
	testkit.Must(t, err)
	testkit.Must(t, c.AddProxy(ctx, c.Nodes[0]))
	producer, puts := c.Client.Producer(client.ProducerOptions{}), int64(0)
	for _, to := range []struct {
		form      Form
		processes int
	}{{Broker, 3}, {Services, 7}} {
		for _, n := range c.Nodes {
			testkit.Must(t, n.Turn(to.form, bin))
			_, err := c.Ready(ctx)
			testkit.Must(t, err)
			r, err := producer.Put(ctx, &client.Message{Topic: "T", QueueId: new(int32(0)), Body: []byte(n.Name)})
			if err != nil || r.GetStatus() != client.StatusOK || r.GetQueueOffset() != puts {
				t.Fatalf("put %d: %v, %v", puts, r, err)
			}
			puts++
		}
		if len(c.processes) != to.processes {
			t.Errorf("form %d has %d processes, want %d", to.form, len(c.processes), to.processes)
		}
		testkit.Must(t, c.AddProxy(ctx, c.Nodes[0]))
	}
	testkit.Must(t, c.Stop())
}
