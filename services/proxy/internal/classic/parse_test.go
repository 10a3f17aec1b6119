package classic

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"encoding/binary"
	"io"
	"strings"
	"testing"
	"unicode/utf8"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

func batchItem(body, props string) []byte {
	b := binary.BigEndian.AppendUint32(nil, uint32(22+len(body)+len(props)))
	b = binary.BigEndian.AppendUint32(append(b, make([]byte, 8)...), 7)
	b = append(binary.BigEndian.AppendUint32(b, uint32(len(body))), body...)
	return append(binary.BigEndian.AppendUint16(b, uint16(len(props))), props...)
}

func anyMemory(int) error { return nil }

func TestBatches(t *testing.T) {
	good := append(batchItem("one", "KEYS\x01k\x02WAIT\x01true\x02"), batchItem("two", "")...)
	got, err := parseBatch(good, anyMemory)
	if err != nil || len(got) != 2 || string(got[1].Body) != "two" || got[0].Flag != 7 ||
		string(got[0].Properties) != "KEYS\x01k\x02" {
		t.Fatalf("%v, %v", got, err)
	}
	changed := func(at int, to byte) []byte {
		b := bytes.Clone(good)
		b[at] = to
		return b
	}
	for name, body := range map[string][]byte{
		"empty": nil, "cut short": good[:len(good)-1], "a byte more": append(bytes.Clone(good), 0),
		"body length": changed(19, 4), "negative body length": changed(16, 0xff), "properties length": changed(23, 1),
	} {
		if _, err := parseBatch(body, anyMemory); errdefs.ClassOf(err) != errdefs.InvalidArgument {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestTheSizeFieldOfABatchedMessageIsIgnored(t *testing.T) {
	item := batchItem("one", "TAGS\x01a\x02")
	for _, size := range []int{len(item) - 4, len(item) + 4, 2 * len(item), 0, -1} {
		binary.BigEndian.PutUint32(item, uint32(size))
		got, err := parseBatch(bytes.Repeat(item, 2), anyMemory)
		if err != nil || len(got) != 2 || string(got[1].Body) != "one" || got[1].Property("TAGS") != "a" {
			t.Errorf("size %d: %v, %v", size, got, err)
		}
	}
}

func TestPropertiesOfASend(t *testing.T) {
	var many, sorted string
	for i := range fewProperties + 1 {
		pair := string(rune('a'+i)) + "\x01v\x02"
		many, sorted = pair+many, sorted+pair
	}
	for text, want := range map[string]string{
		"b\x011\x02a\x012":                               "b\x011\x02a\x012\x02",
		"a\x011\x02b\x012\x02a\x013\x02":                 "a\x013\x02b\x012\x02",
		"a\x01old\x02" + many:                            sorted,
		"__CRC32#\x011\x02WAIT\x01true\x02a\x01\x02\x02": "",
		"WAIT\x01false\x02DELAY\x010":                    "WAIT\x01false\x02",
		"a\x01b\x01c":                                    "a\x01b\x01c\x02",
		"POP_CK\x010 1 2\x02a\x01\xff":                   "a\x01\ufffd\x02",
	} {
		if got, err := parseProperties(text); string(got) != want || err != nil {
			t.Errorf("%q becomes %q, %v", text, got, err)
		}
	}
}

// FuzzBatch: what is taken can be marshalled, as one message that cannot would break a stream that others share.
func FuzzBatch(f *testing.F) {
	f.Add(append(batchItem("one", "TAGS\x01a\x02DELAY\x01-1"), batchItem("two", "\x01\x02\x02")...))
	f.Fuzz(func(t *testing.T, body []byte) {
		messages, err := parseBatch(body, anyMemory)
		if err == nil && len(messages) == 0 {
			t.Fatal("a batch without messages")
		}
		for _, m := range messages {
			if _, err := proto.Marshal(m.Proto()); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestGzipBecomesZlib(t *testing.T) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	w.Write([]byte("text"))
	w.Close()
	body, flag := gzipToZlib(packed.Bytes(), 1)
	r, err := zlib.NewReader(bytes.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	if text, err := io.ReadAll(r); err != nil || string(text) != "text" || flag != 1 {
		t.Errorf("%q, flag %d, %v", text, flag, err)
	}
	if body, flag := gzipToZlib(packed.Bytes()[:12], 1); len(body) != 12 || flag != 0 {
		t.Errorf("a broken body is %q, flag %d", body, flag)
	}
}

func heartbeatOf(body string) (*Request, map[string]*member) {
	r := &Request{Command: &frame.Command{}, Body: []byte(body), conn: &conn{server: &Server{opts: Options{MaxMemory: 1 << 30}}}}
	_, members := r.parseHeartbeat()
	return r, members
}

const cppHeartbeat = `{"clientID":"c","consumerDataSet":[{"groupName":"g","consumeFromWhere":4,"consumeType":1,
	"messageModel":0,"subscriptionDataSet":[{"topic":"T","subString":"a || b","subVersion":"17"},{"topic":"bad name"}]}]}`

func TestAHeartbeatMayHaveNumbersForNames(t *testing.T) {
	r, members := heartbeatOf(cppHeartbeat)
	m := members["g"]
	if r.Err != nil || !m.GetBroadcasting() || m.GetConsumeFrom() != fromFirst || len(m.subscriptions) != 1 ||
		m.subscriptions["T"].version != 17 || m.subscriptions["T"].storageTagFilter != "a || b" {
		t.Errorf("%v, %v", m, r.Err)
	}
}

func TestAHeartbeatMayHaveEmptyObjectsForLists(t *testing.T) {
	for lists, valid := range map[string]bool{
		`"producerDataSet":{},"consumerDataSet":{ }`:                                                true,
		`"producerDataSet":null,"consumerDataSet":[{"groupName":"g","subscriptionDataSet":{}}]`:     true,
		`"consumerDataSet":[{"groupName":"g","subscriptionDataSet":[{"tagsSet":{},"codeSet":{}}]}]`: true,
		`"consumerDataSet":{"groupName":"g"}`:                                                       false,
		`"producerDataSet":""`:                                                                      false,
	} {
		r, members := heartbeatOf(`{"clientID":"c",` + lists + `}`)
		if valid && (r.Err != nil || len(members) != strings.Count(lists, "groupName")) ||
			!valid && errdefs.ClassOf(r.Err) != errdefs.InvalidArgument {
			t.Errorf("%s: %v, %v", lists, members, r.Err)
		}
	}
}

// FuzzHeartbeat: what is taken can be reported to the coordinator.
func FuzzHeartbeat(f *testing.F) {
	f.Add(cppHeartbeat)
	f.Add(`{"clientID":"c","consumerDataSet":[{"groupName":"g","messageModel":"CLUSTERING","subscriptionDataSet":
		[{"topic":"T","subString":"a > 1","expressionType":"SQL92"}]}],"producerDataSet":[{"groupName":"p"}]}`)
	f.Fuzz(func(t *testing.T, body string) {
		_, members := heartbeatOf(body)
		for name, m := range members {
			if _, err := proto.Marshal(m.Puller); err != nil || !utf8.ValidString(name) ||
				CheckClientID(m.GetClientId()) != nil || len(m.GetSubscriptions()) > maxReportedSubscriptions {
				t.Fatalf("%q: %v, %v", name, m, err)
			}
			for _, sub := range m.subscriptions {
				_, _ = sub.selector()
			}
		}
	})
}

func TestQueuesAreDividedAsClientsDo(t *testing.T) {
	var all []MessageQueue
	for id := range int32(5) {
		all = append(all, MessageQueue{QueueID: id})
	}
	for _, tc := range []struct {
		strategy string
		members  int
		want     string
	}{{"AVG", 3, "01|23|4|"}, {"AVG", 7, "0|1|2|3|4|||"}, {"AVG_BY_CIRCLE", 2, "024|13|"}} {
		got := ""
		for i := range tc.members {
			mine, _ := allocateQueues(all, i, tc.members, tc.strategy)
			for _, q := range mine {
				got += itoa(q.QueueID)
			}
			got += "|"
		}
		if got != tc.want {
			t.Errorf("%+v: %s", tc, got)
		}
	}
}
