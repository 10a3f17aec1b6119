package client_test

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/clienttest"
	"github.com/tandemlog/tandem/pkg/turn"
)

func TestABatchInALineTakesACallOfItsOwn(t *testing.T) {
	a := clienttest.Start(t, clienttest.Options{})
	c := dial(t, client.Options{}, a)
	client.Accompany(t, c, a.Addr())
	var lines turn.Lines
	before, own := new(turn.Turn), new(turn.Turn)
	lines.Take(turn.Queue{}, before)
	lines.Take(turn.Queue{}, own)
	before.To(a.Addr())
	before.Try().Appended()
	p := c.Producer(client.ProducerOptions{})
	results, err := p.PutBatch(turn.With(t.Context(), own), []*client.Message{message(0), message(1)})
	if err != nil || len(results) != 2 || a.Calls("PutBatch") != 1 || len(bodies(a)) != 2 {
		t.Errorf("%v, %v; %d calls have stored %q", results, err, a.Calls("PutBatch"), bodies(a))
	}
}
