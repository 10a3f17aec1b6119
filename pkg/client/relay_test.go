package client_test

import (
	"context"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/errdefs"
)

// Like a master of version 0.2.0, the fake has no RelayChecks.
func TestARelayChoosesTheProducerAtAnOlderMaster(t *testing.T) {
	t.Parallel()
	master := clienttest.Start(t, clienttest.Options{})
	p := dial(t, client.Options{}, master).Producer(client.ProducerOptions{})
	m := client.AsHalf(&client.Message{Topic: "t", Body: []byte("x")}, "shop")
	m.Properties["TANDEM_PRODUCER"] = "c"
	if _, err := p.Put(t.Context(), m); err != nil {
		t.Fatal(err)
	}
	asked := make(chan string)
	r := p.Relay(func(id string, _ *client.Check) bool { asked <- id; return true })
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- r.Run(ctx) }()
	for _, id := range []string{"a", "b", "c"} {
		r.Set(id, []string{"shop"})
	}
	got := ""
	for range 4 {
		master.Elapse()
		got += <-asked
		if got == "cc" {
			r.Remove("c")
		}
	}
	stop()
	if err := <-ended; got != "ccba" || errdefs.ClassOf(err) != errdefs.Canceled {
		t.Errorf("asked %s: %v", got, err)
	}
}
