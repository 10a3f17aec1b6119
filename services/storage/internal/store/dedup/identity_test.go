package dedup

import (
	"bytes"
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// propertiesOf encodes pairs of the form name=value, which spaces separate.
func propertiesOf(text string) []byte {
	return []byte(strings.NewReplacer("=", "\x01", " ", "\x02").Replace(text + " "))
}

func viewOf(t *testing.T, d record.Draft, properties string) *record.View {
	t.Helper()
	d.Body, d.Properties = []byte("x"), propertiesOf(properties)
	v := new(record.View)
	if err := record.Decode(record.Append(nil, &d, true), v); err != nil {
		t.Fatal(err)
	}
	return v
}

const sent = "UNIQ_KEY=1 TAGS=a KEYS=k customer=7"

func TestTheRetriesOfClientsAreRepeats(t *testing.T) {
	for name, tries := range map[string][2]string{
		"Java's classic client at a broker of RocketMQ, then here": {sent + " WAIT=true CLUSTER=c MSG_REGION=r TRACE_ON=true", sent},
		"Go's classic client and the gRPC proxy iterate over maps": {sent, "customer=7 KEYS=k UNIQ_KEY=1 TAGS=a"},
		"gRPC clients":       {sent + " __BORNHOST=h BORN_TIMESTAMP=1 TRACE_CONTEXT=1", sent + " TRACE_CONTEXT=2"},
		"OpenTelemetry":      {sent + " traceparent=1 tracestate=1", sent + " traceparent=2 tracestate=2"},
		"one traced proxy":   {sent, sent + " traceparent=2"},
		"other tracers":      {sent + " uber-trace-id=1 sw8=1 sw8-x=1 X-B3-SpanId=1", sent + " b3=2 X-B3-SpanId=2"},
		"light queues":       {sent + " INNER_MULTI_DISPATCH=a INNER_MULTI_QUEUE_OFFSET=4", sent + " INNER_MULTI_DISPATCH=a"},
		"a key hides others": {sent + " DEDUP_KEY=k", "UNIQ_KEY=2 DEDUP_KEY=k"},
	} {
		first := viewOf(t, record.Draft{Topic: "T", BornTimestamp: 1}, tries[0])
		if !sameMessage(first, viewOf(t, record.Draft{Topic: "T", QueueID: 3, BornTimestamp: 2}, tries[1])) {
			t.Errorf("%s: the retry is another message", name)
		}
	}
	for topic, tries := range map[string][2]string{
		rocketmq.TopicTimer: {" TIMER_DELAY_SEC=9 TIMER_OUT_MS=9000 REAL_QID=0", " TIMER_DELAY_SEC=9 TIMER_OUT_MS=12000 REAL_QID=1"},
		rocketmq.TopicTransactionHalf: {
			" PGROUP=g TANDEM_PRODUCER=a", " PGROUP=g TANDEM_PRODUCER=b __transactionId__=1 TRANSACTION_CHECK_TIMES=1",
		},
	} {
		d, both := record.Draft{Topic: topic}, sent+" REAL_TOPIC=T"
		if !sameMessage(viewOf(t, d, both+tries[0]), viewOf(t, d, both+tries[1])) {
			t.Errorf("%s: the retry is another message", topic)
		}
	}
}

func TestWhatASenderChangesMakesAnotherMessage(t *testing.T) {
	d := record.Draft{Topic: "T"}
	all := []*record.View{
		viewOf(t, record.Draft{Topic: "T", Flag: 1}, sent), viewOf(t, record.Draft{Topic: "T", ReconsumeTimes: 1}, sent),
	}
	for _, properties := range []string{
		sent, "UNIQ_KEY=1 TAGS=a KEYS=l customer=7", "UNIQ_KEY=1 TAGS=a KEYS=k customer=8", "UNIQ_KEY=1 TAGS=a KEYS=7 customer=k",
		sent + " __SHARDINGKEY=g", sent + " CORRELATION_ID=1", sent + " WAIT=false", sent + " TANDEM_SENT_ON=1",
		sent + " DEDUP_KEY=k", sent + " DEDUP_KEY=k TIMER_DEL_UNIQKEY=1",
	} {
		all = append(all, viewOf(t, d, properties))
	}
	for i, a := range all {
		for _, b := range all[:i] {
			if sameMessage(a, b) {
				t.Errorf("%q repeats %q", a.Properties, b.Properties)
			}
		}
	}
}

func TestOnlyAConsumedMessageIsCounted(t *testing.T) {
	for properties, want := range map[string]string{
		"a=1": "", "a=MAX_OFFSET": "", "MAX_OFFSET=1": "MAX_OFFSET=1 TANDEM_SENT_ON=1",
		"TANDEM_SENT_ON=9 MAX_OFFSET=1 __CRC32#=0000000000": "MAX_OFFSET=1 TANDEM_SENT_ON=10",
		"CLUSTER=c MSG_REGION=r":                            "CLUSTER=c MSG_REGION=r TANDEM_SENT_ON=1", // it was looked up
		"TANDEM_SENT_ON=x MAX_OFFSET=1":                     "MAX_OFFSET=1 TANDEM_SENT_ON=1",
	} {
		got := AppendResendProperties(nil, propertiesOf(properties))
		if (got == nil) != (want == "") || got != nil && !bytes.Equal(got, propertiesOf(want)) {
			t.Errorf("%s: %q", properties, got)
		}
	}
}

func TestAnIdentityAllocatesNothing(t *testing.T) {
	v := viewOf(t, record.Draft{Topic: rocketmq.TopicTransactionHalf}, sent+" PGROUP=g MAX_OFFSET=1 TANDEM_SENT_ON=1")
	buffer := make([]byte, 0, 1024)
	if n := testing.AllocsPerRun(10, func() {
		appendIdentity(buffer, v.Topic, v)
		AppendResendProperties(buffer, v.Properties)
	}); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

func TestAFileOfRelease4GivesOnlyItsWindows(t *testing.T) {
	windows := map[string]time.Duration{"T": time.Hour}
	r := newRig(t, memfs.New(), "data", 1<<20, windows)
	r.stores(numbered(1))
	r.stop()
	name := r.windowIndex.files.pathOf(1)
	s, _, ok := r.windowIndex.files.read(1, new([]byte))
	if !ok {
		t.Fatal("no file was written")
	}
	head, entries := s.appendTo(nil), newEntry(1<<expiryBits, s.latestExpiry, 0).appendTo(nil) // of another identity
	head[0] = oldFormat
	r.must(r.windowIndex.files.write(name, [][]byte{head, entries, checksum(head, entries)}))
	r.windows = &Windows{TopicTableUnknown: true}
	r.open()
	if r.stores(numbered(1)) {
		t.Error("the repeat of a message from before the upgrade is stored")
	}
	if _, err := r.fs.Stat(name); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the old file stays: %v", err)
	}
}
