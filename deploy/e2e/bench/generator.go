package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"net"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/timestamppb"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/testkit/worker"
)

const (
	proxyTopic = "benchmark"
	// window is fixed, which spares the pings by which gRPC finds a size.
	window = 1 << 20
	// firstWindow is what HTTP/2 lets each side send before the other grants more.
	firstWindow = 65535
	// prefix is what gRPC puts before a message: a flag and the length.
	prefix = 5
)

// generator makes SendMessage calls on one connection, from one goroutine. It writes HTTP/2 frames itself: a gRPC
// client takes about as much CPU as a server, which hides the difference of two servers that share its cores.
type generator struct {
	wire    *bufio.ReadWriter
	frames  *http2.Framer
	headers []hpack.HeaderField
	block   bytes.Buffer
	encoder *hpack.Encoder
	request *v2.SendMessageRequest
	data    []byte

	stream uint32 // of the next call
	room   int    // bytes that the server's window of the connection has left
	calls  map[uint32]*sendCall
}

type sendCall struct {
	began  time.Time
	answer []byte
}

// generate keeps so many sends by RocketMQ 5's protocol under way; without callers it sends one message.
func generate(ctx context.Context, addr string, callers int, d time.Duration) (worker.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, d+patience)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return worker.Answer{}, err
	}
	context.AfterFunc(ctx, func() { _ = conn.Close() })
	g, err := newGenerator(conn)
	if err == nil {
		_, err = g.run(1, time.Time{}, time.Time{})
	}
	if err != nil || callers == 0 {
		return worker.Answer{}, err
	}
	warm := time.Now().Add(worker.WarmUp)
	took, err := g.run(callers, warm, warm.Add(d))
	if err != nil {
		return worker.Answer{}, err
	}
	return worker.Report(took, d)
}

func newGenerator(conn net.Conn) (*generator, error) {
	g := &generator{
		wire: bufio.NewReadWriter(bufio.NewReaderSize(conn, 64<<10), bufio.NewWriterSize(conn, 64<<10)),
		data: make([]byte, prefix), stream: 1, room: firstWindow, calls: map[uint32]*sendCall{},
		headers: []hpack.HeaderField{
			{Name: ":method", Value: "POST"},
			{Name: ":scheme", Value: "http"},
			{Name: ":path", Value: v2.MessagingService_SendMessage_FullMethodName},
			{Name: ":authority", Value: conn.RemoteAddr().String()},
			{Name: "content-type", Value: "application/grpc"},
			{Name: "te", Value: "trailers"},
			{Name: "grpc-timeout", Value: "15S"},
			{Name: "x-mq-client-id", Value: "bench"},
			{Name: "x-mq-language", Value: "GOLANG"},
		},
		request: &v2.SendMessageRequest{Messages: []*v2.Message{{
			Topic: &v2.Resource{Name: proxyTopic}, Body: make([]byte, bodySize),
			SystemProperties: &v2.SystemProperties{
				MessageType: v2.MessageType_NORMAL, BodyEncoding: v2.Encoding_IDENTITY, BornHost: "bench",
			},
		}}},
	}
	g.frames, g.encoder = http2.NewFramer(g.wire, g.wire), hpack.NewEncoder(&g.block)
	_, err := g.wire.WriteString(http2.ClientPreface)
	// The largest window lasts for 20 million answers.
	return g, errors.Join(err, g.frames.WriteSettings(), g.frames.WriteWindowUpdate(0, math.MaxInt32-firstWindow))
}

// run lets each caller send until end, once at least, and returns the durations of the calls that began after warm.
func (g *generator) run(callers int, warm, end time.Time) (took []time.Duration, err error) {
	for ready := callers; ready+len(g.calls) > 0; {
		for ; ready > 0 && g.room > 2*len(g.data); ready-- {
			if err := g.begin(); err != nil {
				return nil, err
			}
		}
		c, err := g.read()
		if err != nil {
			return nil, err
		}
		if c == nil {
			continue
		}
		now := time.Now()
		if c.began.After(warm) {
			took = append(took, now.Sub(c.began))
		}
		if now.Before(end) || len(took) == 0 {
			ready++
		}
	}
	return took, nil
}

func (g *generator) begin() (err error) {
	now, id, sys := time.Now(), g.stream, g.request.GetMessages()[0].GetSystemProperties()
	sys.MessageId, sys.QueueId = fmt.Sprintf("01%032X", rand.Uint64()), rand.Int32N(4)
	sys.BornTimestamp = timestamppb.New(now)
	if g.data, err = (proto.MarshalOptions{}).MarshalAppend(g.data[:prefix], g.request); err != nil {
		return err
	}
	binary.BigEndian.PutUint32(g.data[1:], uint32(len(g.data)-prefix))
	g.block.Reset()
	for _, h := range g.headers {
		_ = g.encoder.WriteField(h) // into memory
	}
	g.calls[id], g.stream, g.room = &sendCall{began: now}, id+2, g.room-len(g.data)
	return errors.Join(
		g.frames.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: g.block.Bytes(), EndHeaders: true}),
		g.frames.WriteData(id, true, g.data))
}

// read handles one frame, and returns the call that it ends, if any. It sends what is written before it would wait.
func (g *generator) read() (*sendCall, error) {
	if g.wire.Reader.Buffered() == 0 {
		if err := g.wire.Flush(); err != nil {
			return nil, err
		}
	}
	frame, err := g.frames.ReadFrame()
	switch f := frame.(type) {
	case *http2.DataFrame:
		if c := g.calls[f.StreamID]; c != nil {
			c.answer = append(c.answer, f.Data()...)
		}
	case *http2.HeadersFrame:
		if c := g.calls[f.StreamID]; c != nil && f.StreamEnded() {
			delete(g.calls, f.StreamID)
			return c, c.check()
		}
	case *http2.WindowUpdateFrame:
		if f.StreamID == 0 {
			g.room += int(f.Increment)
		}
	case *http2.SettingsFrame:
		if !f.IsAck() {
			err = g.frames.WriteSettingsAck()
		}
	case *http2.PingFrame:
		err = g.frames.WritePing(true, f.Data)
	case *http2.RSTStreamFrame:
		if g.calls[f.StreamID] != nil {
			err = fmt.Errorf("the server ends a send with %v", f.ErrCode)
		}
	case *http2.GoAwayFrame:
		err = fmt.Errorf("the server ends the connection with %v", f.ErrCode)
	}
	return nil, err
}

// check fails unless the answer confirms the message. A call that gRPC itself has failed has an empty one.
func (c *sendCall) check() error {
	r := new(v2.SendMessageResponse)
	err := proto.Unmarshal(c.answer[min(prefix, len(c.answer)):], r)
	if err == nil && (r.GetStatus().GetCode() != v2.Code_OK || len(r.GetEntries()) != 1) {
		err = fmt.Errorf("a send is answered {%v}", r)
	}
	return err
}
