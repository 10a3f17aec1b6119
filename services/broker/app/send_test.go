package app

import (
	"bytes"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/spantest"
)

// sendFrame returns a send of the Java client.
func sendFrame(n int64) []byte {
	body := orderOf(n).GetBody()
	return append(frame.Append(nil, &frame.Command{Code: 310, Language: frame.Java, Fields: map[string]string{
		"a": "producers", "b": "orders", "c": "TBW102", "d": "4", "e": "0", "f": "0", "g": "1700000000000", "h": "0",
		"i": fmt.Sprintf("UNIQ_KEY\x01%032X\x02WAIT\x01true\x02TAGS\x01tag\x02", n), "j": "0", "k": "false", "m": "false",
		"n": "broker-a",
	}}, len(body)), body...)
}

// confirmed reads the next answer, which must be SEND_OK. It allocates nothing.
func (c *pullClient) confirmed() {
	first, err := c.in.Peek(frame.PrefixSize)
	c.must(err)
	p, err := frame.ParsePrefix(first, frame.DefaultMaxFrame)
	c.must(err)
	c.answer = slices.Grow(c.answer[:0], frame.PrefixSize+p.Header)[:frame.PrefixSize+p.Header]
	_, err = io.ReadFull(c.in, c.answer)
	c.must(err)
	if !bytes.Contains(c.answer, []byte(`"code":0,`)) {
		c.Fatalf("the send is refused: %s", c.answer[frame.PrefixSize:])
	}
}

// awaitMasterFound waits until the proxy knows that the storage of its process is the master.
func (r *readRig) awaitMasterFound(t *testing.T) {
	testkit.Eventually(t, "the proxy to find its master", func() bool {
		return strings.Contains(r.log.String(), "master found") || strings.Contains(r.log.String(), "ready: ")
	})
}

func TestSendsOfAConnectionAreStoredInTheirOrder(t *testing.T) {
	t.Parallel()
	collector, stop, err := new(spantest.Recorder).Listen(t.Context(), "127.0.0.1:0")
	testkit.Must(t, err)
	t.Cleanup(stop)
	traced := []string{"telemetry.tracesExporter=otlp", "telemetry.endpoint=" + collector, "telemetry.sampleRatio=0.2"}
	for _, form := range []struct {
		asBroker bool
		sets     []string
	}{{false, nil}, {true, nil}, {false, traced}, {true, traced}} {
		const sends = 500
		r := startReadRig(t, form.asBroker, form.sets...)
		c, frames := r.pullClient(), []byte(nil)
		for n := range int64(sends) {
			frames = append(frames, sendFrame(n)...)
		}
		for round := range int64(2) { // the first may begin before the proxy has found its master
			c.send(frames)
			for range sends {
				c.confirmed()
			}
			r.awaitMasterFound(t)
			r.stored = (round + 1) * sends
		}
		r.store(0)
		for at := int64(0); at < r.stored; {
			got, err := r.storage.Reader().Get(r.bounded(), &client.GetRequest{Topic: "orders", QueueOffset: at})
			r.must(err)
			for _, m := range got.GetMessages() {
				if n, _ := strconv.ParseInt(string(m.GetMessage().GetBody()), 10, 64); n != at%sends {
					t.Fatalf("%+v: send %d is stored at %d", form, n, at)
				}
				at++
			}
		}
	}
}

// It counts for the whole process, so it does not run in parallel.
func TestAnExporterAddsNoAllocationsToWhatIsNotSampled(t *testing.T) {
	const sends = 64
	measure := func(asBroker bool, exporter string) (send, pull float64) {
		t.Run(fmt.Sprint(asBroker, exporter), func(t *testing.T) {
			collector, stop, err := new(spantest.Recorder).Listen(t.Context(), "127.0.0.1:0")
			testkit.Must(t, err)
			t.Cleanup(stop)
			r := startReadRig(t, asBroker,
				"telemetry.tracesExporter="+exporter, "telemetry.endpoint="+collector, "telemetry.sampleRatio=0")
			c, frames, request := r.pullClient(), bytes.Repeat(sendFrame(0), sends), pullFrame(0)
			send = leastAllocations(func() {
				c.send(frames)
				for range sends {
					c.confirmed()
				}
			}) / sends
			pull = leastAllocations(func() {
				c.send(request)
				c.records()
			})
			t.Logf("a send allocates %.1f times, and a pull %v times", send, pull)
		})
		return send, pull
	}
	for _, asBroker := range []bool{false, true} {
		plainSend, plainPull := measure(asBroker, "none")
		// The margins are for pools, which the race detector empties at random.
		if send, pull := measure(asBroker, "otlp"); send > plainSend+2 || pull > plainPull+8 {
			t.Errorf("broker %v: a send allocates %.1f times instead of %.1f, and a pull %v times instead of %v",
				asBroker, send, plainSend, pull, plainPull)
		}
	}
}
