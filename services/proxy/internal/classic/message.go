package classic

import (
	"encoding/binary"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/node"
)

// Properties (RocketMQ: MessageConst).
const (
	propProducers = "PGROUP"
	propOriginID  = "ORIGIN_MESSAGE_ID"
	propReplyTo   = "REPLY_TO_CLIENT"
	propRegion    = "MSG_REGION"
	propCluster   = "CLUSTER"

	region = "DefaultRegion"
)

const (
	// bodyFlags are the bits of a system flag that describe the body and the tag.
	bodyFlags = 0x703
	maxBatch  = 4096 // messages
)

// fewProperties is how many are checked for a repeated name without a map.
const fewProperties = 16

func checkProperties(text string) error {
	if len(text) > record.MaxProperties || !utf8.ValidString(text) {
		return errdefs.Invalid("properties", "are no UTF-8, or longer than %d bytes", record.MaxProperties)
	}
	return nil
}

// parseProperties leaves out what only the storage may set, and what would make a put slower without changing it. Of a
// repeated name the last value counts.
func parseProperties(text string) ([]byte, error) {
	if err := checkProperties(text); err != nil {
		return nil, err
	}
	props, names, mayRepeat := make([]byte, 0, len(text)+1), make([]string, 0, fewProperties), false
	for pair := range strings.SplitSeq(text, "\x02") {
		switch name, value, _ := strings.Cut(pair, "\x01"); {
		case name == "", value == "", name == rocketmq.PropertySender, name == "TANDEM_DUE_MS":
		case name == record.PropertyWait && value != "false":
		case name == record.PropertyDelay && (value == "0" || value[0] == '-'):
		case strings.Contains(value, "\x01"):
			return nil, errdefs.Invalid("properties", "the value of %.64q has the byte 01", name)
		case name != record.PropertyCRC32:
			props = record.AppendProperty(props, name, value)
			mayRepeat = mayRepeat || len(names) == fewProperties || slices.Contains(names, name)
			if !mayRepeat {
				names = append(names, name)
			}
		}
	}
	if mayRepeat {
		props = node.EncodeProperties(node.DecodeProperties(props))
	}
	return props, nil
}

// parseBatch reads the messages of a batch. Each is: its size, two unused numbers, its flag, its body and its
// properties, the last two after their lengths.
func parseBatch(body []byte) (messages []node.Message, _ error) {
	const head, propsLength = 20, 2
	for at := 0; at < len(body) || at == 0; {
		item := body[at:]
		if len(item) < head+propsLength {
			return nil, errdefs.Invalid("body", "the batch has no complete message at byte %d", at)
		}
		size, bodySize := int64(binary.BigEndian.Uint32(item)), int64(binary.BigEndian.Uint32(item[16:]))
		propsAt := head + bodySize + propsLength
		if size > int64(len(item)) || propsAt > size ||
			propsAt+int64(binary.BigEndian.Uint16(item[head+bodySize:])) != size {
			return nil, errdefs.Invalid("body", "the sizes of the batch's message at byte %d do not add up", at)
		}
		if len(messages) == maxBatch {
			return nil, errdefs.Invalid("body", "the batch has more than %d messages", maxBatch)
		}
		props, err := parseProperties(string(item[propsAt:size]))
		if err != nil {
			return nil, err
		}
		messages = append(messages, node.Message{
			Flag: int32(binary.BigEndian.Uint32(item[12:])), Body: item[head : head+bodySize], Properties: props,
		})
		at += int(size)
	}
	return messages, nil
}
