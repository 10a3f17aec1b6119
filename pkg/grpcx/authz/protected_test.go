package authz_test

import (
	"net"
	"net/netip"
	"testing"

	"google.golang.org/grpc/peer"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
)

func TestOnlyAProcessWithoutAKeyTrustsItsMachine(t *testing.T) {
	for _, keyFile := range []string{"", rightstest.New(t).KeyFile} {
		guard, err := authz.Open(authz.Options{
			Section:    authz.Section{KeyFile: keyFile},
			Interfaces: func() []netip.Prefix { return []netip.Prefix{netip.MustParsePrefix("192.0.2.7/24")} },
		})
		testkit.Must(t, err)
		for from, own := range map[string]bool{
			"127.0.0.2:1": true, "[::1]:1": true, "192.0.2.7:1": true, "[::ffff:192.0.2.7]:1": true, "192.0.2.8:1": false,
		} {
			ctx := peer.NewContext(t.Context(), &peer.Peer{Addr: net.TCPAddrFromAddrPort(netip.MustParseAddrPort(from))})
			if err := guard.CheckNode(ctx, "/m"); (err == nil) != (own && keyFile == "") {
				t.Errorf("from %s, with the key file %q: %v", from, keyFile, err)
			}
		}
	}
}
