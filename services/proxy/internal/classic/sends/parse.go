package sends

import (
	"encoding/binary"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/datapath/produce"
	"github.com/tandemlog/tandem/services/internal/datapath/sendgroup"
)

// Properties (RocketMQ: MessageConst).
const (
	propOriginID = "ORIGIN_MESSAGE_ID"
	propReplyTo  = "REPLY_TO_CLIENT"
	// propReceipt names one delivery in POP mode. If a forwarded message kept it, the wrong one would be acknowledged.
	propReceipt = "POP_CK"
)

// batchMessageCost is the memory in bytes that each message of a batch needs for its result, its id and its struct.
const batchMessageCost = 512

// fewProperties is how many properties are checked for a repeated name without a map.
const fewProperties = 16

func checkPropertiesSize(text string) error {
	if len(text) > record.MaxProperties {
		return errdefs.Invalid("properties", "have %d bytes, more than the %d allowed", len(text), record.MaxProperties).
			WithRemedy("put long values into the body")
	}
	return nil
}

// parseProperties leaves out what only the storage may set, and what would make a put slower without changing it. Of a
// repeated name the last value counts. Invalid UTF-8 is replaced, as in RocketMQ.
func parseProperties(text string) ([]byte, error) {
	if !utf8.ValidString(text) {
		text = strings.ToValidUTF8(text, string(utf8.RuneError))
	}
	if err := checkPropertiesSize(text); err != nil {
		return nil, err
	}
	props, names, mayRepeat := make([]byte, 0, len(text)+1), make([]string, 0, fewProperties), false
	for pair := range strings.SplitSeq(text, "\x02") {
		switch name, value, _ := strings.Cut(pair, "\x01"); {
		case name == "", value == "", name == rocketmq.PropertySender, name == "TANDEM_DUE_MS", name == propReceipt,
			name == rocketmq.PropertySerial:
		case name == record.PropertyWait && value != "false":
		case name == record.PropertyDelay && value == "0":
		case name != record.PropertyCRC32:
			props = record.AppendProperty(props, name, value)
			mayRepeat = mayRepeat || len(names) == fewProperties || slices.Contains(names, name)
			if !mayRepeat {
				names = append(names, name)
			}
		}
	}
	if mayRepeat {
		props = sendgroup.EncodeProperties(sendgroup.DecodeProperties(props))
	}
	return props, nil
}

// A message of a batch is: its size, two unused numbers, its flag, its body and its properties, the last two after
// their lengths. These are the sizes of what comes before the body, and before the properties.
const batchItemHead, propsLengthSize = 20, 2

// batchItemEnds returns where the body of a batch's first message ends, and where that message ends. Like RocketMQ, it
// ignores the message's size field, which EMQX's client gets wrong.
func batchItemEnds(batch []byte) (bodyEnd, end int64, complete bool) {
	if len(batch) < batchItemHead {
		return 0, 0, false
	}
	bodyEnd = batchItemHead + int64(binary.BigEndian.Uint32(batch[16:]))
	if end = bodyEnd + propsLengthSize; end <= int64(len(batch)) {
		end += int64(binary.BigEndian.Uint16(batch[bodyEnd:]))
	}
	return bodyEnd, end, end <= int64(len(batch))
}

// countBatch checks the sizes in a batch, and returns the number of its messages.
func countBatch(body []byte) (count int, _ error) {
	for at := 0; at < len(body) || at == 0; count++ {
		_, size, complete := batchItemEnds(body[at:])
		if !complete {
			return 0, errdefs.Invalid("body", "the batch has no complete message at byte %d", at)
		}
		at += int(size)
	}
	return count, nil
}

// parseBatch reads the messages of a batch, if reserve has the memory for them.
func parseBatch(body []byte, reserve func(bytes int) error) ([]produce.Message, error) {
	count, err := countBatch(body)
	if err == nil {
		err = reserve(count * batchMessageCost)
	}
	if err != nil {
		return nil, err
	}
	messages := make([]produce.Message, count)
	for i := range messages {
		bodyEnd, size, _ := batchItemEnds(body)
		props, err := parseProperties(string(body[bodyEnd+propsLengthSize : size]))
		if err != nil {
			return nil, err
		}
		messages[i] = produce.Message{
			Flag: int32(binary.BigEndian.Uint32(body[12:])), Body: body[batchItemHead:bodyEnd], Properties: props,
		}
		body = body[size:]
	}
	return messages, nil
}
