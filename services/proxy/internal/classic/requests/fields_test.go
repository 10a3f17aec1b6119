package requests

import (
	"errors"
	"net"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
)

func TestABodyCountsWithWhatItDecodesTo(t *testing.T) {
	for groups, want := range map[int]error{1000: nil, 300_000: transport.ErrBusy} {
		server := transport.NewServer(transport.Options{MaxMemory: 64 << 20})
		nc, _ := net.Pipe()
		r := &Request{Conn: &Conn{Conn: server.NewConn(nc, nil)}}
		r.Body = []byte(`{"consumerDataSet":[` + strings.Repeat("{},", groups) + "{}]}")
		var data struct{ ConsumerDataSet []struct{ GroupName string } }
		r.DecodeBody(&data)
		if !errors.Is(r.Err, want) || server.UsedMemory() != int64(r.reservedBytes) ||
			r.reservedBytes < 100*len(data.ConsumerDataSet) {
			t.Errorf("%d groups: %v; %d are decoded and count with %d bytes",
				groups, r.Err, len(data.ConsumerDataSet), server.UsedMemory())
		}
	}
}
