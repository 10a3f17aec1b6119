package access

import (
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/netip"
	"testing"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
)

func TestOnlyNeighboursNeedNoCredentials(t *testing.T) {
	for _, mode := range []string{authz.Protected, authz.Audit, authz.Off} {
		section := rightstest.New(t).Section(mode)
		section.OpenTo = []string{"198.51.100.0/25"}
		guard, err := authz.Open(authz.Options{Section: section, Interfaces: func() []netip.Prefix {
			return []netip.Prefix{netip.MustParsePrefix("192.0.2.7/26"), netip.MustParsePrefix("2001:db8:1::7/64")}
		}})
		testkit.Must(t, err)
		gate := &Gate{Guard: guard}
		gate.install("app", "secret")
		from := func(ip string, state *tls.ConnectionState) *Authenticator {
			return gate.NewAuthenticator(net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(ip), 1)), state)
		}
		certified := &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{}}}}
		for ip, near := range map[string]bool{
			"127.0.0.1": true, "::1": true, "10.1.2.3": true, "::ffff:172.16.0.1": true, "100.64.0.1": true, "fd00::1": true,
			"fe80::1%eth0": true, "192.0.2.63": true, "2001:db8:1::9": true, "198.51.100.127": true,
			"192.0.2.64": false, "198.51.100.128": false, "172.32.0.1": false, "::ffff:203.0.113.9": false,
			"2001:db8:2::9": false,
		} {
			for what, c := range map[string]struct {
				caller Caller
				served bool
			}{
				"no credentials":         {from(ip, nil).signedBy("", ""), near},
				"a wrong secret":         {from(ip, nil).signedBy("app", "wrong"), near},
				"TLS alone":              {from(ip, &tls.ConnectionState{}).signedBy("", ""), near},
				"a verified certificate": {from(ip, certified).signedBy("", ""), true},
				"an account":             {from(ip, nil).signedBy("app", "secret"), near || mode == authz.Audit},
			} {
				if err := c.caller.CheckRoute("orders"); (err == nil) != (c.served || mode == authz.Off) {
					t.Errorf("mode %s, %s from %s: %v", mode, what, ip, err)
				}
			}
		}
	}
}
