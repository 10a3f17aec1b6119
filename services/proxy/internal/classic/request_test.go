package classic

import (
	"errors"
	"strings"
	"testing"
)

func TestABodyCountsWithWhatItDecodesTo(t *testing.T) {
	for groups, want := range map[int]error{1000: nil, 300_000: errBusy} {
		c := &conn{s: &Server{o: Options{MaxMemory: 64 << 20}}}
		r := &Request{conn: c, Body: []byte(`{"consumerDataSet":[` + strings.Repeat("{},", groups) + "{}]}")}
		var data heartbeatData
		r.DecodeBody(&data)
		if !errors.Is(r.Err, want) || c.heldBytes != int64(r.reservedBytes) || r.reservedBytes < 100*len(data.Consumers) {
			t.Errorf("%d groups: %v; %d are decoded and count with %d bytes", groups, r.Err, len(data.Consumers), c.heldBytes)
		}
	}
}
