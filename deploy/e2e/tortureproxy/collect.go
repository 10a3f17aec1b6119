package main

import (
	"bytes"
	"compress/zlib"
	"context"
	"io"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
)

// collect reads what was stored since its last call, at the master.
func (r *run) collect(ctx context.Context) {
	if len(r.brokers) > 1 {
		r.readLogs()
		return
	}
	var end int64
	master := must.Get(r.Master(ctx, "a master", func(s *client.NodeStatus) bool {
		end = min(s.GetWatermarks().GetReadableOffset(), s.GetWatermarks().GetDispatchedOffset())
		return true
	}))
	c := must.Get(client.Dial(ctx, r.ClientOptions(r.Addrs[master])))
	defer c.Close() //nolint:errcheck // only read
	queues := must.Get(c.Reader().Queues(ctx, ""))
	for _, q := range queues {
		_, ours := r.facts.readable[q.GetTopic()]
		if ours || slices.Contains(windowAndPlain, q.GetTopic()) ||
			strings.HasPrefix(q.GetTopic(), rocketmq.DeadLetterPrefix) {
			r.collectQueue(ctx, c.Reader(), q)
		}
	}
	r.collected = end
}

func (r *run) collectQueue(ctx context.Context, reader *client.Reader, q *client.Queue) {
	f, at := r.facts, place{topic: q.GetTopic(), id: q.GetQueueId()}
	f.begins[at] = q.GetMinQueueOffset()
	must.Hold(f.ends[at] >= f.begins[at], "retention has overtaken this program in %v", at)
	for hidden, offset := false, r.collected; f.ends[at] < q.GetMaxQueueOffset(); {
		if !hidden {
			resp, err := reader.Get(ctx,
				&client.GetRequest{Topic: at.topic, QueueId: at.id, QueueOffset: f.ends[at], MaxMessages: 1024})
			hidden = errdefs.ClassOf(err) == errdefs.InvalidArgument
			if !hidden {
				must.Do(err)
			}
			f.add(resp.GetMessages()...)
			continue
		}
		// Only the log shows the messages of a hidden queue.
		switch m, err := reader.GetByOffset(ctx, offset); {
		case errdefs.ReasonOf(err) == "NO_RECORD": // the blank at the end of a file
			offset += fileSize - offset%fileSize
		default:
			must.Do(err)
			offset += int64(m.GetSize())
			f.add(m)
		}
	}
}

// add notes messages that are the next ones of their queue.
func (f *facts) add(all ...*client.StoredMessage) {
	for _, m := range all {
		id := identify(unpacked(m.GetMessage()))
		at := place{topic: m.GetMessage().GetTopic(), id: m.GetMessage().GetQueueId()}
		if m.GetQueueOffset() != f.ends[at] {
			continue
		}
		f.addNext(id, stored{at, m.GetQueueOffset()})
		if slices.Contains(windowAndPlain, at.topic) {
			f.commits.add(m.GetMessage(), stored{at, m.GetQueueOffset()}, f.begins)
		}
	}
}

func (f *facts) addNext(m message, c stored) {
	if name, ok := strings.CutPrefix(c.topic, rocketmq.DeadLetterPrefix); ok {
		f.dead[inGroup{name, m}] = true
	} else if c.topic == m.topic() {
		f.copies[m] = append(f.copies[m], c)
	}
	f.ends[c.place] = c.offset + 1
}

// unpacked returns a body as it was sent. An orderly consumer of the classic Java client compresses a large one that
// it gives up, whatever the application's producers do.
func unpacked(m *client.Message) []byte {
	if m.GetSysFlag()&record.SysFlagCompressed != 0 {
		if r, err := zlib.NewReader(bytes.NewReader(m.GetBody())); err == nil {
			if body, err := io.ReadAll(r); err == nil {
				return body
			}
		}
	}
	return m.GetBody()
}
