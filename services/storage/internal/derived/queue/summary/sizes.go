package summary

import (
	"fmt"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/vfs"
)

// SizesFile has the bytes of the longer queues, so that a restart need not read all their units.
const SizesFile = "tandem/sizes"

const sizesHead = "sizes 1\n"

// Part is the size of a queue's messages with the queue offsets [From, To).
type Part struct {
	From, To, Bytes int64
	// LogEnd is the log offset after the message at To-1. It shows whether the queue still has these messages.
	LogEnd int64
}

// QueueSizes has the parts of one queue, in ascending order.
type QueueSizes struct {
	Topic string
	ID    int32
	Parts []Part
}

// EncodeSizes returns the text of SizesFile.
func EncodeSizes(queues []QueueSizes) []byte {
	b := []byte(sizesHead)
	for _, q := range queues {
		b = fmt.Appendf(b, "queue %d %s\n", q.ID, q.Topic)
		for _, p := range q.Parts {
			b = fmt.Appendf(b, "%d %d %d %d\n", p.From, p.To, p.Bytes, p.LogEnd)
		}
	}
	return b
}

// DecodeSizes undoes EncodeSizes. A failure is ErrFormat.
func DecodeSizes(text []byte) (queues []QueueSizes, _ error) {
	lines, ok := strings.CutPrefix(string(text), sizesHead)
	if !ok {
		return nil, ErrFormat
	}
	var end int64 // of the queue's last part
	for line := range strings.Lines(lines) {
		line = strings.TrimSuffix(line, "\n")
		if name, isQueue := strings.CutPrefix(line, "queue "); isQueue {
			number, topic, _ := strings.Cut(name, " ")
			id, err := strconv.ParseInt(number, 10, 32)
			if err != nil {
				return nil, fmt.Errorf("%w: %q", ErrFormat, line)
			}
			queues, end = append(queues, QueueSizes{Topic: topic, ID: int32(id)}), 0
			continue
		}
		p, ok := decodePart(line)
		if !ok || len(queues) == 0 || p.From < end {
			return nil, fmt.Errorf("%w: %q", ErrFormat, line)
		}
		q := &queues[len(queues)-1]
		q.Parts, end = append(q.Parts, p), p.To
	}
	return queues, nil
}

func decodePart(line string) (p Part, ok bool) {
	for _, field := range []*int64{&p.From, &p.To, &p.Bytes, &p.LogEnd} {
		var number string
		number, line, _ = strings.Cut(line, " ")
		n, err := strconv.ParseInt(number, 10, 64)
		if err != nil || n < 0 {
			return p, false
		}
		*field = n
	}
	return p, line == "" && p.From < p.To
}

// ReadSizes returns the text of SizesFile in the store folder root. It fails as Load does.
func ReadSizes(fsys vfs.FS, root string) ([]byte, error) {
	text, _, err := durable.ReadChecked(fsys, filepath.Join(root, SizesFile))
	return text, err
}

// WriteSizes saves the text of SizesFile.
func WriteSizes(fsys vfs.FS, root string, text []byte) error {
	file := filepath.Join(root, SizesFile)
	if err := durable.MkdirAll(fsys, filepath.Dir(file)); err != nil {
		return err
	}
	return durable.WriteChecked(fsys, file, text)
}
