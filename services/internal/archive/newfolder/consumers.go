package newfolder

import (
	"encoding/binary"
	"hash/crc32"

	"github.com/tandemlog/tandem/pkg/durable"
)

// The file with the [Consumers]: its name in config sync's own folder, and its name below the node's folder.
const (
	ConsumersName = "restored"
	ConsumersFile = TablesDir + "/" + OwnDir + "/" + ConsumersName
)

// timeSize is the bytes of [Consumers.Time] in the file.
const timeSize = 8

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Consumers is what the first coordinator of a restored group needs besides the consumer offsets.
type Consumers struct {
	// Time is when the offsets were read, in Unix milliseconds. They lack the groups that have started since.
	Time int64
	// Progress is the file of that name from config sync's export. It may be empty.
	Progress []byte
}

// Encode returns the content of [ConsumersFile].
func (c Consumers) Encode() []byte {
	b := append(binary.BigEndian.AppendUint64(nil, uint64(c.Time)), c.Progress...)
	return binary.BigEndian.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// ParseConsumers is the inverse of [Consumers.Encode].
func ParseConsumers(data []byte) (Consumers, error) {
	end := len(data) - crc32.Size
	if end < timeSize || crc32.Checksum(data[:end], castagnoli) != binary.BigEndian.Uint32(data[end:]) {
		return Consumers{}, durable.ErrCorrupt.With("file", ConsumersFile)
	}
	return Consumers{Time: int64(binary.BigEndian.Uint64(data)), Progress: data[timeSize:end]}, nil
}
