package topicstest

import (
	"encoding/binary"
	"strconv"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/metadata/tablechunk"
	"github.com/tandemlog/tandem/services/internal/packed"
	"github.com/tandemlog/tandem/services/storage/internal/metadata/topics/chunk"
)

// EncodeChunks encodes d as configsync's FORMAT.md of chunks says, with at most size entries and deletions in each.
func EncodeChunks(d *chunk.Delta, size int) [][]byte {
	var out [][]byte
	topics, deleted := d.ChangedTopics, d.DeletedTopics
	for seq := 0; ; seq++ {
		n := min(len(deleted), size)
		m := min(len(topics), size-n)
		last := n == len(deleted) && m == len(topics)
		out = append(out, encodeChunk(d, seq, last, deleted[:n], topics[:m]))
		deleted, topics = deleted[n:], topics[m:]
		if last {
			return out
		}
	}
}

func encodeChunk(d *chunk.Delta, seq int, last bool, deleted []string, topics []chunk.Topic) []byte {
	b := tablechunk.AppendHead(nil, tablechunk.Head{
		Kind: tablechunk.Topics, Full: d.IsFullTable, UnknownFieldsUnchanged: true,
		From: tablechunk.Version(d.From), To: tablechunk.Version(d.To), TableHash: d.TableHash,
		TotalEntries: len(d.ChangedTopics), TotalDeletions: len(d.DeletedTopics),
	}, seq)
	b = tablechunk.AppendDeletionCount(b, len(deleted))
	for _, name := range deleted {
		b = tablechunk.AppendDeletion(b, name, d.To.Counter)
	}
	for _, t := range topics {
		b = packed.AppendText(tablechunk.AppendEntryStart(b, d.To.Counter, 0), t.Name)
		b = append(b, 3) // ordered, several tags
		for _, n := range []int32{t.ReadQueues, t.WriteQueues, t.Perm, 1} {
			b = binary.AppendVarint(b, int64(n))
		}
		b = packed.AppendText(packed.AppendText(append(b, 2), rocketmq.AttributeDedupWindow), t.DedupWindow)
		b = packed.AppendText(packed.AppendText(b, "queue.type"), `a,"b}`)
		b = packed.AppendText(packed.AppendText(append(b, 2), rocketmq.FieldDedupSince), strconv.FormatInt(t.DedupSince, 10))
		b = packed.AppendText(packed.AppendText(b, "x"), `{0:[1,2],1:"}"}`)
	}
	return tablechunk.AppendEnd(b, last)
}
