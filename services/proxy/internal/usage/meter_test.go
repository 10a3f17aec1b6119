package usage

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/protobuf/proto"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
)

func java() (language, version string) { return "JAVA", "5.0.7" }

func (m *Meter) connFrom(port uint16) *Conn {
	return m.NewConn(GRPC, netip.AddrPortFrom(netip.MustParseAddr("10.0.0.1"), port))
}

func (m *Meter) clients() []*clusterv1.Client {
	return m.Report(&clusterv1.UsageQuery{Clients: true}, nil).GetClients()
}

func (m *Meter) expectAccount(t *testing.T, when string, clients int64, rate float64, total int64) {
	t.Helper()
	got := m.Report(&clusterv1.UsageQuery{}, nil).GetAccounts()
	want := &clusterv1.AccountUsage{
		Clients: clients, Rates: &clusterv1.Rates{SentMessages: rate, SentBytes: 10 * rate},
		Totals: &clusterv1.Totals{SentMessages: total, SentBytes: 10 * total},
	}
	if len(got) != 1 || !proto.Equal(got[0], want) || int64(len(m.clients())) != clients {
		t.Errorf("%s: got %v and %d clients, want %v", when, got, len(m.clients()), want)
	}
}

func TestRatesAndTotalsOutliveTheirConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m Meter
		go m.Run(t.Context())
		stays, leaves := m.connFrom(1), m.connFrom(2)
		stays.CounterFor("a", access.Caller{}, java).Sent(100, 1000)
		leaves.CounterFor("b", access.Caller{}, java).Sent(50, 500)
		m.expectAccount(t, "at once", 2, 0, 150)
		leaves.Close()
		synctest.Sleep(sampleInterval + time.Second)
		m.expectAccount(t, "after a sample", 1, 30, 150)
		synctest.Sleep(sampleInterval)
		m.expectAccount(t, "without traffic", 1, 0, 150)
		synctest.Sleep(idleTime)
		m.expectAccount(t, "when the client has long been silent", 0, 0, 150)
		if len(m.counters) > 0 {
			t.Errorf("%d counters are left", len(m.counters))
		}
		stays.CounterFor("a", access.Caller{}, java).Sent(1, 10)
		m.expectAccount(t, "when it is back", 1, 0, 151)
	})
}

// nginx opens a connection for each call, and Envoy shares one among many clients.
func TestAClientIsItsIDAndNotItsConnection(t *testing.T) {
	var m Meter
	shared := m.connFrom(1)
	for port := range uint16(5) {
		once := m.connFrom(100 + port)
		once.CounterFor("a", access.Caller{}, java).Sent(1, 10)
		once.Close()
		shared.CounterFor("a", access.Caller{}, java)
		shared.CounterFor("b", access.Caller{}, java).Sent(2, 20)
	}
	m.sample(time.Now(), time.Second)
	rates := map[string]float64{}
	for _, c := range m.clients() {
		rates[c.GetClientId()+" "+c.GetAddress()] += c.GetRates().GetSentMessages()
	}
	if len(rates) != 2 || rates["a 10.0.0.1:1"] != 5 || rates["b 10.0.0.1:1"] != 10 {
		t.Errorf("the rates are %v", rates)
	}
}

func TestMadeUpIDsTakeBoundedMemoryAndStillCount(t *testing.T) {
	var m Meter
	c := m.connFrom(1)
	for i := range maxCounters + 100 {
		c.CounterFor(fmt.Sprint(i), access.Caller{}, java).Sent(1, 10)
	}
	m.expectAccount(t, "with too many ids", maxCounters+1, 0, maxCounters+100)
}

// signedCaller returns the caller of a request with the token of an account.
func signedCaller(t testing.TB) access.Caller {
	file := filepath.Join(t.TempDir(), "key")
	testkit.Must(t, os.WriteFile(file, []byte(rights.NewKey()), 0o600))
	guard, err := authz.Open(authz.Options{Section: authz.Section{Mode: authz.Enforce, KeyFile: file}})
	testkit.Must(t, err)
	account := rights.Account{Name: "shop"}
	account.SetSecret(guard.Keys(), "a secret", false, time.Time{})
	guard.Install(&rights.Document{Accounts: []rights.Account{account}})
	peer := (&access.Gate{Guard: guard}).NewAuthenticator(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}, nil)
	return peer.GRPCCaller("SendMessage", "Bearer "+rights.Token("shop", "a secret"), "")
}

func TestCountingASendAllocatesNothing(t *testing.T) {
	var m Meter
	c := m.connFrom(1)
	for _, who := range []access.Caller{{}, signedCaller(t)} {
		if n := testing.AllocsPerRun(100, func() {
			c.CounterFor("a", who, java).Sent(1, 10)
			c.CounterFor("b", who, java).Sent(1, 10)
		}); n > 0 {
			t.Errorf("%q: %v allocations", who.Name(), n)
		}
	}
}

func BenchmarkCountASend(b *testing.B) {
	var m Meter
	c, who := m.connFrom(1), signedCaller(b)
	for b.Loop() {
		c.CounterFor("a client", who, java).Sent(1, 10)
	}
}
