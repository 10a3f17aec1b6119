package sends

import (
	"bytes"
	"encoding/binary"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/errdefs"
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
