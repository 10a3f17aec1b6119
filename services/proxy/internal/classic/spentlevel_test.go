package classic

import (
	"net/netip"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/services/internal/node"
)

func TestADeliveredMessageHasNoDelayLevel(t *testing.T) {
	const reference = 1 << 62
	host := netip.MustParseAddrPort("10.0.0.1:8081")
	for prepared, want := range map[int64]string{reference: "", 0: "3"} {
		raw := record.Append(nil, &record.Draft{
			Topic: "T", Body: []byte("x"), Properties: []byte("DELAY\x013\x02own\x01kept\x02"), StoreHost: host,
			BornHost: host, PreparedTransactionOffset: prepared,
		}, true)
		e := &encoder{host: host, added: addedProperties("c")}
		body, _, _, err := e.body(node.Records{GetResponse: &storagev1.GetResponse{Records: [][]byte{raw}}}, nil)
		var v record.View
		if err != nil || record.Decode(body, &v) != nil {
			t.Fatalf("%x, %v", body, err)
		}
		if got := node.DecodeProperties(v.Properties); got["DELAY"] != want || got["own"] != "kept" {
			t.Errorf("prepared offset %x: %v", prepared, got)
		}
	}
}
