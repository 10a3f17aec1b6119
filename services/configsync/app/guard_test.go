package app

import (
	"io"
	"log/slog"
	"net"
	"testing"

	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/telemetry"
	"github.com/tandemlog/tandem/pkg/testkit"
)

func TestRightsRemotingTakesOnlyLegacyPeers(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	testkit.Must(t, err)
	defer ln.Close()
	a := &app{
		cfg: &Config{Remoting: Remoting{LegacyPeers: []string{"::ffff:127.0.0.2"}}},
		env: &service.Env{Telemetry: &telemetry.Telemetry{Logger: slog.New(slog.DiscardHandler)}},
	}
	dial := func(from byte) net.Conn {
		conn, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, from)}}).Dial("tcp", ln.Addr().String())
		testkit.Must(t, err)
		t.Cleanup(func() { conn.Close() })
		return conn
	}
	other, listed := dial(3), dial(2)
	taken, err := a.onlyLegacyPeers(ln).Accept()
	if err != nil || taken.RemoteAddr().String() != listed.LocalAddr().String() {
		t.Fatalf("it takes %v, %v", taken, err)
	}
	defer taken.Close()
	if got, _ := io.ReadAll(other); len(got) > 0 {
		t.Errorf("the other one gets %q", got)
	}
}
