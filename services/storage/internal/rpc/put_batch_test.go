package rpc_test

import (
	"slices"
	"strings"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/packedbatch"
)

func TestBatchesOnAStream(t *testing.T) {
	s := &liveStream{
		ctx: t.Context(), in: make(chan *storagev1.PutStreamRequest), out: make(chan *storagev1.PutStreamResponse),
	}
	ended, r := make(chan error, 1), &recorder{}
	go func() { ended <- newService(r).PutStream(s) }()
	s.in <- &storagev1.PutStreamRequest{Sequence: 1, Shared: true}
	if a := <-s.out; !a.GetTakesBatches() {
		t.Errorf("welcomed with %v", a)
	}
	batch := func(m *storagev1.Message, count int) *storagev1.Message {
		list := slices.Repeat([]*storagev1.Message{m}, count)
		return &storagev1.Message{Topic: "T", Batch: &storagev1.MessageBatch{Messages: list}}
	}
	const most = packedbatch.MaxUnpacked
	m := wireMessage("T", "a")
	cases := slices.Repeat([]struct { // together they have more messages than the stream has room for
		message *storagev1.Message
		results int
		refusal string
	}{
		{batch(m, most), most, ""},
		{m, 0, ""},
		{batch(m, most+1), 0, "1 to 4096"},
		{batch(m, 0), 0, "1 to 4096"},
		{batch(wireMessage("other", "a"), 2), 0, "of the topic"},
		{batch(batch(m, 1), 2), 0, "only for the messages of a PutStream"},
	}, 3)
	req := &storagev1.PutStreamRequest{Sequence: 1}
	for _, c := range cases {
		req.Messages = append(req.Messages, c.message)
	}
	s.in <- req
	for i, c := range cases {
		a := <-s.out
		got := a.GetResults()[0]
		if a.GetSequence() != uint64(i+1) || len(got.GetBatch().GetResults()) != c.results ||
			!strings.Contains(got.GetReason(), c.refusal) {
			t.Errorf("message %d: %d results, reason %q", i+1, len(got.GetBatch().GetResults()), got.GetReason())
		}
	}
	close(s.in)
	if err := <-ended; err != nil || len(r.begun) != 3*(most+1) {
		t.Errorf("ended with %v, %d messages stored", err, len(r.begun))
	}
	_, err := newService(r).Put(t.Context(), &storagev1.PutRequest{Message: batch(m, 1)})
	if e := errdefs.As(err); e == nil || e.Field != "message.batch" {
		t.Errorf("a batch in a Put: %v", err)
	}
}
