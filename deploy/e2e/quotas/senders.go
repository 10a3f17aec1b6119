package main

import (
	"bufio"
	"context"
	"crypto/hmac"
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

const (
	byGRPC, byClassic = "gRPC", "classic"
	bodySize          = 1 << 10
	sendTimeout       = 15 * time.Second
)

var errQuota = errors.New("over the quota")

// sender sends a message as RocketMQ's clients do, to the topic of its account. Sends may be concurrent.
type sender interface {
	send() error
	close()
}

func dial(protocol, addr, account string) (sender, error) {
	if protocol == byClassic {
		return dialClassic(addr, account)
	}
	conn, err := grpcx.Dial(addr, grpcx.ClientOptions{})
	const date = "20260101T000000Z"
	return &grpcSender{conn, account, metadata.Pairs("x-mq-client-id", account, "x-mq-date-time", date, "authorization",
		fmt.Sprintf("MQv2-HMAC-SHA1 Credential=%s, SignedHeaders=x-mq-date-time, Signature=%X", account, sign([]byte(date))))}, err
}

func sign(text []byte) []byte {
	mac := hmac.New(sha1.New, []byte(secret))
	mac.Write(text)
	return mac.Sum(nil)
}

type grpcSender struct {
	conn    *grpc.ClientConn
	topic   string
	headers metadata.MD
}

func (s *grpcSender) close() { _ = s.conn.Close() } // nothing is under way

func (s *grpcSender) send() error {
	ctx, cancel := context.WithTimeout(metadata.NewOutgoingContext(context.Background(), s.headers), sendTimeout)
	defer cancel()
	resp, err := v2.NewMessagingServiceClient(s.conn).SendMessage(ctx, &v2.SendMessageRequest{Messages: []*v2.Message{{
		Topic: &v2.Resource{Name: s.topic}, Body: make([]byte, bodySize), SystemProperties: &v2.SystemProperties{MessageId: "1"},
	}}})
	switch code := resp.GetStatus().GetCode(); {
	case err != nil || code == v2.Code_OK:
		return err
	case code == v2.Code_TOO_MANY_REQUESTS:
		return errQuota
	}
	return fmt.Errorf("%v", resp.GetStatus())
}

type classicSender struct {
	conn net.Conn
	body []byte

	mu      sync.Mutex
	header  frame.Command
	waiting map[int32]chan *frame.Command
}

func dialClassic(addr, account string) (sender, error) {
	conn, err := new(net.Dialer).DialContext(context.Background(), "tcp", addr)
	if err != nil {
		return nil, err
	}
	s := &classicSender{conn: conn, body: make([]byte, bodySize), waiting: map[int32]chan *frame.Command{}}
	fields := map[string]string{"AccessKey": account, "a": "producers", "b": account, "e": "-1", "f": "0", "h": "0"}
	var text []byte
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		text = append(text, fields[name]...)
	}
	fields["Signature"] = base64.StdEncoding.EncodeToString(sign(append(text, s.body...)))
	s.header = frame.Command{Code: 310, Fields: fields}
	go s.read() // until close
	return s, nil
}

func (s *classicSender) close() { _ = s.conn.Close() } // nothing is under way

func (s *classicSender) read() {
	for in := bufio.NewReader(s.conn); ; {
		answer, _, err := remoting.ReadHeader(in, frame.DefaultMaxFrame) // answers to sends have no body
		if err != nil {
			return // its sends time out
		}
		s.mu.Lock()
		to := s.waiting[answer.Opaque]
		delete(s.waiting, answer.Opaque)
		s.mu.Unlock()
		to <- answer
	}
}

func (s *classicSender) send() error {
	const systemBusy = 2
	answers := make(chan *frame.Command, 1)
	s.mu.Lock()
	s.header.Opaque++
	s.waiting[s.header.Opaque] = answers
	request := append(frame.Append(nil, &s.header, len(s.body)), s.body...)
	s.mu.Unlock()
	if _, err := s.conn.Write(request); err != nil {
		return err
	}
	select {
	case a := <-answers:
		if a.Code == systemBusy {
			return errQuota
		} else if a.Code != 0 {
			return fmt.Errorf("code %d: %s", a.Code, a.Remark)
		}
		return nil
	case <-time.After(sendTimeout):
		return errors.New("no answer")
	}
}

// tally counts the neighbour's sends.
type tally struct{ offered, stored, refused, allowed int }

// flood is the neighbour. It prints a line after leadIn, goes on so long, and prints its tally when all is answered.
func flood(protocol, addr string, rate int, length time.Duration) {
	s := must.Get(dial(protocol, addr, noisy))
	defer s.close()
	var t tally
	var mu sync.Mutex
	var all sync.WaitGroup
	tick := time.NewTicker(time.Millisecond)
	defer tick.Stop()
	time.AfterFunc(leadIn, func() { fmt.Println("floods") })
	length += leadIn
	for began := time.Now(); time.Since(began) < length; <-tick.C {
		for due := int(min(time.Since(began), length).Seconds() * float64(rate)); t.offered < due; t.offered++ {
			all.Go(func() {
				err := s.send()
				mu.Lock()
				defer mu.Unlock()
				if err == nil {
					t.stored++
				} else if errors.Is(err, errQuota) {
					t.refused++
				}
			})
		}
	}
	all.Wait()
	fmt.Println(t.offered, t.stored, t.refused)
}
