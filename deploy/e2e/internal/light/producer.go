package light

import (
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"math/rand/v2"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tandemlog/tandem/pkg/backoff"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

var (
	errLate     = errors.New("no answer within the client's timeout")
	errHeldBack = errors.New("not sent, as too many sends of this client have no answer")
)

// origin is the time from which the stamps in bodies count.
var origin = time.Now()

// Producer sends messages. Its sends go to the connections, the topics and their queues in turn.
type Producer struct {
	Conns   []*Conn
	Topics  []string
	Queues  int           // of each topic
	Body    int           // bytes of a message, at least 8
	Batch   int           // messages in a send; 0: one that is not a batch
	Timeout time.Duration // an answer that comes later is a failure
	// MostUnderWay bounds the sends of Pace that have no answer, for each connection; 0: no bound.
	MostUnderWay int
	// OwnConns keeps each caller of Flood on one connection.
	OwnConns bool
	Tally    // of sends

	next     atomic.Int64
	underWay atomic.Int64
	filler   []byte
	once     sync.Once
}

// properties returns what the Java client adds to each message, with a new message id.
func properties() string {
	var id [16]byte
	binary.BigEndian.PutUint64(id[:], rand.Uint64())
	binary.BigEndian.PutUint64(id[8:], rand.Uint64())
	return "UNIQ_KEY\x01" + hex.EncodeToString(id[:]) + "\x02WAIT\x01true\x02"
}

// appendBody appends a body that begins with the time, for the consumer to find how long the message took.
func (p *Producer) appendBody(b []byte) []byte {
	return append(binary.BigEndian.AppendUint64(b, uint64(time.Since(origin))), p.filler[8:]...)
}

// payload returns the body of a request. It uses room, except for a large message, which has no time in its body.
func (p *Producer) payload(room []byte) []byte {
	p.once.Do(func() {
		p.filler = make([]byte, p.Body)
		_, _ = rand.NewChaCha8([32]byte{}).Read(p.filler) // never fails
	})
	switch {
	case p.Batch == 0 && p.Body >= largeBody:
		return p.filler
	case p.Batch == 0:
		return p.appendBody(room)
	}
	for range p.Batch {
		const fixed = 22 // size, magic code, checksum, flag and the two lengths
		text := properties()
		for _, n := range []int{fixed + p.Body + len(text), 0, 0, 0, p.Body} {
			room = binary.BigEndian.AppendUint32(room, uint32(n))
		}
		room = append(binary.BigEndian.AppendUint16(p.appendBody(room), uint16(len(text))), text...)
	}
	return room
}

// rooms are buffers for bodies that a connection copies.
var rooms = sync.Pool{New: func() any { return new([largeBody]byte) }}

func (p *Producer) request(n int) (code int32, fields []frame.Field) {
	code = codeSend
	if p.Batch > 0 {
		code = codeSendBatch
	}
	topic, queue := p.Topics[n%len(p.Topics)], n/len(p.Topics)%p.Queues
	return code, list("a", "light", "b", topic, "c", "TBW102", "d", "4", "e", strconv.Itoa(queue), "f", "0",
		"g", strconv.FormatInt(time.Now().UnixMilli(), 10), "h", "0", "i", properties(), "j", "0", "k", "false",
		"m", strconv.FormatBool(p.Batch > 0), "n", brokerName)
}

// send begins the next send, counts its outcome, and then calls done. A nil conn is the next one in turn.
func (p *Producer) send(conn *Conn, limit int, done func(failed bool)) {
	n := int(p.next.Add(1) - 1)
	if conn == nil {
		conn = p.Conns[n%len(p.Conns)]
	}
	if limit > 0 && conn.underWay() >= limit {
		p.Fail(errHeldBack)
		done(true)
		return
	}
	room, _ := rooms.Get().(*[largeBody]byte)
	defer rooms.Put(room)
	code, fields := p.request(n)
	began := time.Now()
	p.underWay.Add(1)
	conn.begin(code, fields, p.payload(room[:0:largeBody-1]), func(a *answer) {
		took, err := time.Since(began), a.err()
		if err == nil && took > p.Timeout {
			err = errLate
		}
		if err == nil {
			p.Add(took)
		} else {
			p.Fail(err)
		}
		p.underWay.Add(-1)
		done(err != nil)
	})
}

// Send sends one message, and waits for the answer until the timeout. The tally does not count it.
func (p *Producer) Send() error {
	n, outcome := int(p.next.Add(1)-1), make(chan error, 1)
	code, fields := p.request(n)
	p.Conns[n%len(p.Conns)].begin(code, fields, p.payload(nil), func(a *answer) { outcome <- a.err() })
	select {
	case err := <-outcome:
		return err
	case <-time.After(p.Timeout):
		return errLate
	}
}

// Place sends one message, and returns its offset in the log.
func (p *Producer) Place() (int64, error) {
	code, fields := p.request(int(p.next.Add(1) - 1))
	_, id, err := p.Conns[0].call(code, fields, p.payload(nil), "msgId")
	if err != nil {
		return 0, fmt.Errorf("send a message: %w", err)
	}
	const digits = 16 // at the end of the id
	return strconv.ParseInt(id[max(0, len(id)-digits):], 16, 64)
}

// Flood keeps so many sends under way until the time is over or it has begun most of them. It returns the time until
// the last answer.
func (p *Producer) Flood(ctx context.Context, callers, most int, length time.Duration) time.Duration {
	const pauseAfterFailure = 10 * time.Millisecond
	var begun atomic.Int64
	began := time.Now()
	ctx, stop := context.WithTimeout(ctx, length)
	defer stop()
	p.underWay.Add(int64(callers)) // a caller counts between its sends too
	for i := range callers {
		var conn *Conn
		if p.OwnConns {
			conn = p.Conns[i%len(p.Conns)]
		}
		var next func(failed bool)
		next = func(failed bool) {
			switch {
			case failed:
				time.AfterFunc(pauseAfterFailure, func() { next(false) })
			case ctx.Err() == nil && begun.Add(1) <= int64(most):
				p.send(conn, 0, next)
			default:
				stop()
				p.underWay.Add(-1)
			}
		}
		next(false)
	}
	<-ctx.Done()
	p.Drain(context.WithoutCancel(ctx))
	return time.Since(began)
}

// Pace begins so many sends a second until ctx ends, whether or not the earlier ones have an answer.
func (p *Producer) Pace(ctx context.Context, rate float64) {
	began := time.Now()
	for n := 0.0; ctx.Err() == nil; n++ {
		wait := time.Until(began.Add(time.Duration(n / rate * float64(time.Second))))
		if wait <= 0 || backoff.Sleep(ctx, wait) {
			p.send(nil, p.MostUnderWay, func(bool) {})
		}
	}
}

// PaceFor is Pace for a time, and then Drain.
func (p *Producer) PaceFor(ctx context.Context, rate float64, length time.Duration) {
	paced, stop := context.WithTimeout(ctx, length)
	defer stop()
	p.Pace(paced, rate)
	p.Drain(ctx)
}

// Drain waits for the answers to all sends. If one is still missing after the timeout, it counts a failure.
func (p *Producer) Drain(ctx context.Context) {
	for end := time.Now().Add(p.Timeout); p.underWay.Load() > 0; {
		if time.Now().After(end) || !backoff.Sleep(ctx, time.Millisecond) {
			p.Fail(errLate)
			return
		}
	}
}

// Begun returns the number of all sends so far, with the ones that Pace has held back.
func (p *Producer) Begun() int { return int(p.next.Load()) }
