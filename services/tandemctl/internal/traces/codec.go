package traces

import (
	"errors"
	"fmt"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
)

// The size of a request does not bound its memory well: an empty span has 2 bytes on the wire, and about 300 when it is
// decoded. So the number and the depth of the nested protobuf messages have bounds too.
const maxMessages, maxDepth = 200_000, 32

var errTooComplex = errors.New("the request has too many or too deeply nested parts; send smaller batches")

// boundedCodec is a protobuf codec for gRPC that checks maxMessages and maxDepth before it decodes.
type boundedCodec struct{}

// Name implements encoding.Codec.
func (boundedCodec) Name() string { return "proto" }

// Marshal implements encoding.Codec.
func (boundedCodec) Marshal(v any) ([]byte, error) {
	message, ok := v.(proto.Message)
	if !ok {
		return nil, fmt.Errorf("%T is no protobuf message", v)
	}
	return proto.Marshal(message)
}

// Unmarshal implements encoding.Codec.
func (boundedCodec) Unmarshal(data []byte, v any) error {
	message, ok := v.(proto.Message)
	if !ok {
		return fmt.Errorf("%T is no protobuf message", v)
	}
	if _, err := countMessages(data, message.ProtoReflect().Descriptor(), 0); err != nil {
		return err
	}
	return proto.UnmarshalOptions{DiscardUnknown: true}.Unmarshal(data, message)
}

// countMessages returns how many messages an encoded message consists of, including itself.
func countMessages(data []byte, descriptor protoreflect.MessageDescriptor, depth int) (int, error) {
	count := 1
	for len(data) > 0 {
		if depth > maxDepth {
			return 0, errTooComplex
		}
		number, wireType, length := protowire.ConsumeField(data)
		if length < 0 {
			return 0, protowire.ParseError(length)
		}
		field := descriptor.Fields().ByNumber(number)
		if wireType == protowire.BytesType && field != nil && field.Message() != nil {
			_, _, tagLength := protowire.ConsumeTag(data)
			content, _ := protowire.ConsumeBytes(data[tagLength:])
			nested, err := countMessages(content, field.Message(), depth+1)
			if err != nil {
				return 0, err
			}
			count += nested
		}
		data = data[length:]
	}
	if count > maxMessages {
		return 0, errTooComplex
	}
	return count, nil
}
