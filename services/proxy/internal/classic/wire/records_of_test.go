package wire

import (
	"bytes"
	"net/netip"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestRawAndDecodedLookupsGiveAClientTheSameRecord(t *testing.T) {
	host := netip.MustParseAddrPort("127.0.0.1:1")
	raw := record.Append(nil, &record.Draft{
		Topic: "T", QueueID: 3, Body: []byte("x"), BornHost: host, StoreHost: host, ReconsumeTimes: 2,
		Properties: record.AppendProperty(nil, "a", "b"),
	}, true)
	record.Stamp(raw, 5, 600, 7000)
	decoded := &client.StoredMessage{
		Message: &client.Message{
			Topic: "T", QueueId: new(int32(3)), Body: []byte("x"), Properties: map[string]string{"a": "b"},
		},
		Offset: 600, QueueOffset: 5, StoreTimestamp: 7000, BornHost: host.String(), ReconsumeTimes: 2,
	}
	both, err := RecordsOf([][]byte{raw}, []*client.StoredMessage{decoded})
	testkit.Must(t, err)
	encode := func(v *record.View) []byte { return (&RecordEncoder{StoreHost: host}).EncodeRecords(v) }
	if !bytes.Equal(encode(both[0]), encode(both[1])) {
		t.Errorf("the raw record gives\n%q, and the decoded message\n%q", encode(both[0]), encode(both[1]))
	}
	if props := PropertiesForCopy(both[0]); len(props) != 1 || props["a"] != "b" {
		t.Errorf("a copy gets %q", props)
	}
	if _, err := RecordsOf([][]byte{raw[:20]}, nil); err == nil {
		t.Error("a record that is cut short was decoded")
	}
}
