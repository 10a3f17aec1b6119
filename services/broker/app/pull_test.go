package app

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/service/ballast"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/spawn"
	"github.com/tandemlog/tandem/pkg/testkit"
	configsync "github.com/tandemlog/tandem/services/configsync/app"
	proxy "github.com/tandemlog/tandem/services/proxy/app"
	storage "github.com/tandemlog/tandem/services/storage/app"
)

// readRig is a storage, a config sync node and a proxy in this process, with the topic orders of one queue.
type readRig struct {
	testing.TB
	cfg     *Config
	log     *servicetest.Record
	storage *client.Client
	stored  int64 // messages
}

func startReadRig(tb testing.TB, asBroker bool, sets ...string) *readRig {
	tb.Helper()
	r, ports := &readRig{TB: tb, log: &servicetest.Record{}}, spawn.NewPorts()
	tb.Cleanup(ports.Release)
	first, err := ports.Take(toConfigSync + 1)
	r.must(err)
	l := load(tb, "", "", append([]string{
		"storage.listen=" + spawn.Loopback(first), "proxy.listen=" + servicetest.FreeAddr(tb),
		"storePathRootDir=" + tb.TempDir(), "telemetry.debugListen=127.0.0.1:0",
		"storage.mappedFileSizeCommitLog=8MiB", "storage.mappedFileSizeConsumeQueue=200000",
		"proxy.classic.sendMsgTimeout=1m", // a test writes hundreds of sends at once
	}, sets...)...)
	r.must(l.err)
	r.cfg = l.Config
	if c := r.cfg; asBroker {
		serveRead(r, Spec(""), c, c.Common)
	} else {
		serveRead(r, storage.Spec(""), &c.Storage, c.Storage.Common)
		serveRead(r, configsync.Spec(""), &c.ConfigSync, c.ConfigSync.Common)
		serveRead(r, proxy.Spec(""), &c.Proxy, c.Proxy.Common)
	}
	tables, err := config.Dial(config.Options{Addresses: []string{r.cfg.ConfigSync.Advertise}})
	r.must(err)
	defer tables.Close()
	orders := &config.Topic{Name: "orders", ReadQueues: 1, WriteQueues: 1}
	_, err = tables.Topics().Update(r.bounded(), orders, nil, true, config.Condition{}) // A restored folder has it.
	r.must(err)
	r.storage, err = client.Dial(r.bounded(), client.Options{Addresses: []string{r.cfg.Storage.Advertise}})
	r.must(err)
	tb.Cleanup(func() { _ = r.storage.Close() })
	return r
}

func serveRead[C any](r *readRig, spec service.Spec[C], c *C, common service.Common) {
	r.Helper()
	common.Telemetry.LogWriter = r.log
	running, err := servicetest.Serve(spec.Name, common, func(env *service.Env) ([]service.Actor, error) {
		return spec.Build(r.Context(), c, env)
	})
	r.must(err)
	r.Cleanup(func() { r.must(running.Stop()) })
}

func (r *readRig) must(err error) {
	if err != nil {
		r.Helper()
		r.Fatalf("%v\n%s", err, r.log.Tail())
	}
}

func (r *readRig) bounded() context.Context {
	ctx, cancel := context.WithTimeout(r.Context(), testkit.Patience)
	r.Cleanup(cancel)
	return ctx
}

// orderOf returns a message of 1 KiB as a classic producer sends it. Its two tags have the same hash.
func orderOf(n int64) *client.Message {
	return &client.Message{
		Topic: "orders", QueueId: new(int32(0)), Tag: []string{"Aa", "BB"}[n%2], Body: fmt.Appendf(nil, "%01024d", n),
		Properties: map[string]string{record.PropertyUniqueKey: fmt.Sprintf("%032X", n)},
	}
}

// store puts n more orders, and waits until they can be read.
func (r *readRig) store(n int) (results []*client.Result) {
	r.Helper()
	ctx, producer := r.bounded(), r.storage.Producer(client.ProducerOptions{})
	for range n {
		result, err := producer.Put(ctx, orderOf(r.stored))
		r.must(err)
		results, r.stored = append(results, result), r.stored+1
	}
	for tick := time.Tick(time.Millisecond); ; <-tick {
		got, err := r.storage.Reader().Get(ctx, &client.GetRequest{Topic: "orders", QueueOffset: r.stored})
		r.must(err)
		if got.GetMaxQueueOffset() == r.stored {
			return results
		}
	}
}

// pullSize is the number of messages for which classic clients ask.
const pullSize = 32

// pullClient is a classic push consumer that allocates nothing for a pull.
type pullClient struct {
	*readRig
	nc     net.Conn
	in     *bufio.Reader
	answer []byte
}

func (r *readRig) pullClient() *pullClient {
	nc, err := net.Dial("tcp", r.cfg.Proxy.Listen)
	r.must(err)
	r.Cleanup(func() { _ = nc.Close() })
	return &pullClient{readRig: r, nc: nc, in: bufio.NewReader(nc)}
}

// pullFrame returns a pull of the Java client.
func pullFrame(offset int64) []byte { return pullFrameFor(offset, pullSize) }

func pullFrameFor(offset int64, messages int) []byte {
	at := strconv.FormatInt(offset, 10)
	return frame.Append(nil, &frame.Command{Code: 11, Language: frame.Java, Fields: map[string]string{
		"consumerGroup": "g", "topic": "orders", "queueId": "0", "queueOffset": at, "commitOffset": at, "sysFlag": "3",
		"maxMsgNums": strconv.Itoa(messages), "maxMsgBytes": "262144", "suspendTimeoutMillis": "15000",
		"subVersion": "0", "expressionType": "TAG", "bname": "broker-a",
	}}, 0)
}

// send writes frames, and limits the wait for their answers.
func (c *pullClient) send(frames []byte) {
	c.must(c.nc.SetDeadline(time.Now().Add(2 * testkit.Patience)))
	_, err := c.nc.Write(frames)
	c.must(err)
}

// records returns the body of the next answer, which is valid until the one after it.
func (c *pullClient) records() []byte {
	first, err := c.in.Peek(frame.PrefixSize)
	c.must(err)
	p, err := frame.ParsePrefix(first, frame.DefaultMaxFrame)
	c.must(err)
	size := frame.PrefixSize + p.Header + p.Body
	c.answer = slices.Grow(c.answer[:0], size)[:size]
	_, err = io.ReadFull(c.in, c.answer)
	c.must(err)
	if p.Body == 0 {
		c.Fatalf("no records: %s", c.answer[frame.PrefixSize:])
	}
	return c.answer[size-p.Body:]
}

// Large answers leave in buffers of their own, and small ones share a buffer.
func TestPullsOfAllSizesShareAConnection(t *testing.T) {
	t.Parallel()
	for _, asBroker := range []bool{false, true} {
		const stored = pullSize + 8
		r := startReadRig(t, asBroker)
		r.store(stored)
		c, left := r.pullClient(), map[int64]bool{}
		var frames []byte
		for n := range int64(stored) {
			offset := n * 7 % stored
			frames, left[offset] = append(frames, pullFrame(offset)...), true
		}
		c.send(frames)
		for range stored {
			var v record.View
			body := c.records()
			r.must(record.Decode(body, &v))
			from, next := v.QueueOffset, v.QueueOffset
			for ; len(body) > 0; body, next = body[v.Size:], next+1 {
				_, _, err := record.CheckView(body, 0, record.CheckOptions{CRC: true}, &v)
				r.must(err)
				region, _ := v.Property("MSG_REGION")
				if v.QueueOffset != next || !bytes.Equal(v.Body, orderOf(next).GetBody()) || len(region) == 0 ||
					v.StoreHost.String() != r.cfg.Proxy.Listen {
					t.Fatalf("broker %v: the record at %d is %+v", asBroker, next, v)
				}
			}
			if !left[from] || next != min(from+pullSize, stored) {
				t.Fatalf("broker %v: an answer has %d to %d", asBroker, from, next)
			}
			delete(left, from)
		}
	}
}

func TestAPullIsWokenAtAQueueThatWasMuted(t *testing.T) {
	t.Parallel()
	for _, asBroker := range []bool{false, true} {
		r := startReadRig(t, asBroker)
		c := r.pullClient()
		for range 2 {
			for range 20 { // each is a change for which no pull waits
				r.store(1)
			}
			c.send(append(pullFrame(r.stored), pullFrame(r.stored)...))
			r.store(1)
			for range 2 {
				if !bytes.Contains(c.records(), orderOf(r.stored-1).GetBody()) {
					t.Errorf("broker %v: the answer lacks the new message", asBroker)
				}
			}
		}
	}
}

// leastAllocations returns what every call of f allocates. An average would also have what the broker's background
// tasks allocate meanwhile, which grows with the time that a call takes.
func leastAllocations(f func()) float64 {
	least := testing.AllocsPerRun(1, f)
	for range 100 {
		least = min(least, testing.AllocsPerRun(1, f))
	}
	return least
}

// It counts for the whole process, so it does not run in parallel.
func TestAllocationsOfAPulledMessage(t *testing.T) {
	const most = 2.0 // all are made once for a pull, and most only where the file system makes it take a worker
	r := startReadRig(t, true)
	r.store(pullSize)
	c, request := r.pullClient(), pullFrame(0)
	each := leastAllocations(func() {
		c.send(request)
		c.records()
	}) / pullSize
	t.Logf("%.2f allocations a message", each)
	if each > most {
		t.Errorf("that is more than %.2f", most)
	}
}

// BenchmarkPull reads a backlog, one pull at a time. The CPU time includes the client's.
func BenchmarkPull(b *testing.B) {
	grpcx.PoolBuffers()
	defer ballast.Hold()()
	for _, form := range []string{"broker", "separate"} {
		b.Run(form, func(b *testing.B) {
			r := startReadRig(b, form == "broker")
			r.store(128 * pullSize)
			c, requests := r.pullClient(), [][]byte{}
			for offset := int64(0); offset < r.stored; offset += pullSize {
				requests = append(requests, pullFrame(offset))
			}
			b.ReportAllocs()
			before := cpuTime()
			for i := 0; b.Loop(); i++ {
				c.send(requests[i%len(requests)])
				c.records()
			}
			b.ReportMetric(float64(cpuTime()-before)/float64(b.N*pullSize), "cpu-ns/message")
		})
	}
}

// BenchmarkHeldPull puts one message at a time to a consumer that waits for it.
func BenchmarkHeldPull(b *testing.B) {
	defer ballast.Hold()()
	r := startReadRig(b, true)
	r.store(1)
	c, producer, m := r.pullClient(), r.storage.Producer(client.ProducerOptions{}), orderOf(0)
	b.ReportAllocs()
	before := cpuTime()
	for b.Loop() {
		c.send(pullFrame(r.stored))
		r.stored++
		_, err := producer.Put(b.Context(), m)
		r.must(err)
		c.records()
	}
	b.ReportMetric(float64(cpuTime()-before)/float64(b.N), "cpu-ns/message")
}

func cpuTime() time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &used)
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
