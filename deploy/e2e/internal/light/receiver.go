package light

import (
	"bufio"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// ReceiveWait is the time for which the proxy may keep a receive waiting.
const ReceiveWait = 20 * time.Second

// Frames of HTTP/2, and their flags.
const (
	frameData, frameHeaders, frameReset, frameSettings, framePing, frameWindow = 0, 1, 3, 4, 6, 8

	flagEndStream, flagAck, flagEndHeaders = 1, 1, 4

	telemetryStream = 1
)

var errNoStatus = errors.New("a receive has ended without a status")

// Receiver keeps a receive waiting at each queue of a topic, as the Java push consumer for gRPC does. It speaks only
// as much of HTTP/2 as that needs, since a gRPC library would take more memory for 100,000 calls than the proxy. It
// acknowledges nothing and ignores flow control, so it is for a few hundred queues that are almost idle.
type Receiver struct {
	ID, Group, Topic string
	Queues           int
	Audience         *Audience // its messages have no times

	pipe    *pipe
	settled sync.Once // begins the receives
	mu      sync.Mutex
	streams uint32 // of receives, begun so far
	open    map[uint32]*receive
}

type receive struct {
	began time.Time
	queue int
	data  []byte
}

// Run receives until ctx or the connection ends. The end of the connection counts as a failure.
func (r *Receiver) Run(ctx context.Context, addr string) {
	const initialWindowSize, window = 4, 1 << 30
	r.pipe, r.open = newPipe(ctx), map[uint32]*receive{}
	r.pipe.queue(func(b []byte) []byte { return append(b, "PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"...) }, nil)
	r.write(frameSettings, 0, 0, binary.BigEndian.AppendUint32([]byte{0, initialWindowSize}, window))
	r.write(frameWindow, 0, 0, binary.BigEndian.AppendUint32(nil, window))
	r.sendSettings()
	if err := r.pipe.run(addr, r.read); ctx.Err() == nil {
		r.Audience.Fail(fmt.Errorf("the connection has ended: %w", err))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Audience.Waiting.Add(-int64(len(r.open)))
}

func (r *Receiver) write(kind, flags byte, stream uint32, payload []byte) {
	r.pipe.queue(func(b []byte) []byte {
		b = binary.BigEndian.AppendUint32(b, uint32(len(payload))<<8|uint32(kind))
		return binary.BigEndian.AppendUint32(append(b, flags), stream)
	}, payload)
}

// headers returns the headers that the Java client gives a call, with the further names and values in more.
func (r *Receiver) headers(method string, more ...string) []frame.Field {
	return list(append([]string{
		":method", "POST", ":scheme", "http", ":path", method, ":authority", "proxy",
		"content-type", "application/grpc", "te", "trailers", "user-agent", "grpc-java-netty/1.50.0",
		"grpc-accept-encoding", "gzip", "x-mq-client-id", r.ID, "x-mq-language", "JAVA", "x-mq-protocol", "v2",
		"x-mq-client-version", "5.0.8", "x-mq-date-time", "20260101T000000Z", "x-mq-request-id", "1",
	}, more...)...)
}

// The ways in which HPACK writes a header.
const literal, literalForTable, indexed = 0, 0x40, 0x80

func spellOut(headers []frame.Field, way byte) (block []byte) {
	for _, h := range headers {
		block = append(append(block, way, byte(len(h.Name))), h.Name...)
		block = append(append(block, byte(len(h.Value))), h.Value...)
	}
	return block
}

// receiveHeaders encodes the headers of a receive. The first enters them into HPACK's table, and later ones refer to it.
func (r *Receiver) receiveHeaders() (block []byte) {
	const newestEntry = 62
	all := r.headers(v2.MessagingService_ReceiveMessage_FullMethodName, "grpc-timeout", "30S")
	if r.streams == 0 {
		return spellOut(all, literalForTable)
	}
	for i := range all {
		block = append(block, indexed|byte(newestEntry+len(all)-1-i))
	}
	return block
}

// framed returns a message as gRPC sends it.
func framed(m proto.Message) []byte {
	encoded, _ := proto.Marshal(m) // fails only for a name that is not UTF-8
	return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(encoded))), encoded...)
}

var everything = &v2.FilterExpression{Type: v2.FilterType_TAG, Expression: "*"}

// sendSettings opens the Telemetry stream, without which RocketMQ refuses receives. Its first answer begins them.
func (r *Receiver) sendSettings() {
	settings := &v2.Settings{
		ClientType: v2.ClientType_PUSH_CONSUMER.Enum(), RequestTimeout: durationpb.New(3 * time.Second),
		PubSub: &v2.Settings_Subscription{Subscription: &v2.Subscription{
			Group:         &v2.Resource{Name: r.Group},
			Subscriptions: []*v2.SubscriptionEntry{{Topic: &v2.Resource{Name: r.Topic}, Expression: everything}},
		}},
	}
	r.write(frameHeaders, flagEndHeaders, telemetryStream,
		spellOut(r.headers(v2.MessagingService_Telemetry_FullMethodName), literal))
	r.write(frameData, 0, telemetryStream,
		framed(&v2.TelemetryCommand{Command: &v2.TelemetryCommand_Settings{Settings: settings}}))
}

func (r *Receiver) beginAll() {
	for q := range r.Queues {
		r.begin(q)
	}
}

func (r *Receiver) begin(queue int) {
	request := framed(&v2.ReceiveMessageRequest{
		Group: &v2.Resource{Name: r.Group},
		MessageQueue: &v2.MessageQueue{
			Topic: &v2.Resource{Name: r.Topic}, Id: int32(queue), Broker: &v2.Broker{Name: brokerName},
		},
		FilterExpression: everything, BatchSize: 32, AutoRenew: true, LongPollingTimeout: durationpb.New(ReceiveWait),
		AttemptId: new(rand.Text()),
	})
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pipe.ctx.Err() != nil {
		return
	}
	stream := telemetryStream + 2*(r.streams+1)
	r.write(frameHeaders, flagEndHeaders, stream, r.receiveHeaders())
	r.write(frameData, flagEndStream, stream, request)
	r.streams++
	r.open[stream] = &receive{queue: queue, began: time.Now()}
	r.Audience.Waiting.Add(1)
}

func (r *Receiver) read(conn net.Conn) error {
	in := bufio.NewReaderSize(conn, readBuffer)
	var (
		head    [9]byte
		payload []byte
	)
	for {
		if _, err := io.ReadFull(in, head[:]); err != nil {
			return err
		}
		size, kind, flags := int(binary.BigEndian.Uint32(head[:])>>8), head[3], head[4]
		payload = slices.Grow(payload[:0], size)[:size]
		if _, err := io.ReadFull(in, payload); err != nil {
			return err
		}
		stream := binary.BigEndian.Uint32(head[5:])
		switch ends := kind == frameReset || kind == frameHeaders && flags&flagEndStream != 0; {
		case kind == frameSettings && flags&flagAck == 0:
			r.write(kind, flagAck, 0, nil)
		case kind == framePing && flags&flagAck == 0:
			r.write(kind, flagAck, 0, payload)
		case kind == frameData && stream == telemetryStream:
			r.settled.Do(r.beginAll)
		case kind == frameData:
			r.add(stream, payload)
		case ends && stream == telemetryStream:
			return fmt.Errorf("the proxy has ended the Telemetry stream with %q", payload)
		case ends:
			r.end(stream)
		}
	}
}

func (r *Receiver) add(stream uint32, data []byte) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if call := r.open[stream]; call != nil {
		call.data = append(call.data, data...)
	}
}

// end counts the outcome of a receive, and begins the next one after the pause that the Java client makes.
func (r *Receiver) end(stream uint32) {
	r.mu.Lock()
	call := r.open[stream]
	delete(r.open, stream)
	r.mu.Unlock()
	if call == nil {
		return
	}
	r.Audience.Waiting.Add(-1)
	messages, code, err := outcome(call.data)
	for range messages {
		r.Audience.Add(0)
	}
	if err == nil {
		if messages == 0 {
			r.Audience.noteEmpty(call.began, ReceiveWait)
		}
		r.begin(call.queue)
		return
	}
	r.Audience.Fail(err)
	pause := time.Second
	if code == v2.Code_TOO_MANY_REQUESTS {
		pause = 20 * time.Millisecond
	}
	time.AfterFunc(pause, func() { r.begin(call.queue) })
}

// outcome reads all parts of the answer to a receive.
func outcome(data []byte) (messages int, code v2.Code, err error) {
	const prefix = 5
	for err = errNoStatus; len(data) >= prefix; {
		end := prefix + int(binary.BigEndian.Uint32(data[1:]))
		var part v2.ReceiveMessageResponse
		if end > len(data) || proto.Unmarshal(data[prefix:end], &part) != nil {
			return messages, code, errors.New("the answer to a receive is broken")
		}
		data = data[end:]
		if part.GetMessage() != nil {
			messages++
		}
		if status := part.GetStatus(); status != nil {
			if code, err = status.GetCode(), nil; code != v2.Code_OK && code != v2.Code_MESSAGE_NOT_FOUND {
				err = fmt.Errorf("%v: %s", code, status.GetMessage())
			}
		}
	}
	return messages, code, err
}
