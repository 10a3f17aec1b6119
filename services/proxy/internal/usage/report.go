package usage

import (
	"cmp"
	"maps"
	"net/netip"
	"strings"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/rights"
)

// clientKey identifies a client across its connections.
type clientKey struct {
	protocol, id, account string
	// from has a port only if the client has no id.
	from netip.AddrPort
}

// client is the sum of a client's counters.
type client struct {
	oldest        *Counter // of those with an open connection; it is nil if the client has left.
	secret        clusterv1.Client_Secret
	total, recent amounts
}

// Report lists the clients or the accounts, in no order. It judges the clients' secrets by a snapshot of the accounts.
func (m *Meter) Report(q *clusterv1.UsageQuery, accounts *rights.Snapshot) *clusterv1.UsageReport {
	clients, departed, interval := m.sumClients(q.GetAccount(), accounts)
	if !q.GetClients() {
		return &clusterv1.UsageReport{Accounts: sumAccounts(clients, departed, interval)}
	}
	report := &clusterv1.UsageReport{}
	valid := func(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }
	for key, c := range clients {
		if c.oldest == nil || q.GetPreviousSecretOnly() && c.secret != clusterv1.Client_SECRET_PREVIOUS {
			continue
		}
		report.Clients = append(report.Clients, &clusterv1.Client{
			ClientId: valid(key.id), Account: key.account, Address: c.oldest.conn.address.String(), Protocol: key.protocol,
			Language: valid(c.oldest.language), Version: valid(c.oldest.version), Secret: c.secret,
			ConnectTime: timestamppb.New(c.oldest.began), Rates: ratesOf(c.recent, interval),
		})
	}
	return report
}

// sumClients returns the clients of an account, or of all for "", and the counts of their ended counters.
func (m *Meter) sumClients(
	account string, accounts *rights.Snapshot,
) (clients map[clientKey]*client, departed map[string]amounts, interval time.Duration) {
	counters, departed, interval := m.read(account)
	clients = make(map[clientKey]*client, len(counters))
	for _, r := range counters {
		key := r.counter.clientKey()
		c := clients[key]
		if c == nil {
			c = &client{}
			clients[key] = c
		}
		c.total.add(r.counter.load())
		c.recent.add(r.recent)
		if r.counter.conn.closed.Load() {
			continue
		}
		if c.oldest == nil || r.counter.began.Before(c.oldest.began) {
			c.oldest = r.counter
		}
		c.secret = worseSecret(c.secret, r.counter.secret(accounts))
	}
	return clients, departed, interval
}

// worseSecret chooses between the secrets of two connections. The previous one counts most, as a rotation waits for it.
func worseSecret(a, b clusterv1.Client_Secret) clusterv1.Client_Secret {
	if a == clusterv1.Client_SECRET_PREVIOUS || b == clusterv1.Client_SECRET_PREVIOUS {
		return clusterv1.Client_SECRET_PREVIOUS
	}
	return max(a, b)
}

// reading is a counter with its growth in the last interval.
type reading struct {
	counter *Counter
	recent  amounts
}

// read only copies, because new clients wait for the lock.
func (m *Meter) read(account string) (counters []reading, departed map[string]amounts, interval time.Duration) {
	m.mu.RLock()
	defer m.mu.RUnlock()
	for _, c := range m.counters {
		if account == "" || c.account == account {
			counters = append(counters, reading{c, c.recent})
		}
	}
	departed = maps.Clone(m.departed)
	maps.DeleteFunc(departed, func(name string, _ amounts) bool { return account != "" && name != account })
	return counters, departed, cmp.Or(m.interval, sampleInterval)
}

func (c *Counter) clientKey() clientKey {
	key := clientKey{c.conn.protocol, c.clientID, c.account, c.conn.address}
	if id := c.conn.clientID.Load(); id != nil {
		key.id = *id
	}
	if key.id != "" {
		key.from = netip.AddrPortFrom(key.from.Addr(), 0)
	}
	return key
}

// secret judges the last request now, so a rotation shows without a further request.
func (c *Counter) secret(accounts *rights.Snapshot) clusterv1.Client_Secret {
	credential := c.credential.Load()
	if credential == nil {
		return clusterv1.Client_SECRET_UNSPECIFIED
	}
	switch valid, previous := credential.Judge(accounts, c.account); {
	case previous:
		return clusterv1.Client_SECRET_PREVIOUS
	case valid:
		return clusterv1.Client_SECRET_CURRENT
	}
	return clusterv1.Client_SECRET_INVALID
}

func sumAccounts(
	clients map[clientKey]*client, departed map[string]amounts, interval time.Duration,
) (all []*clusterv1.AccountUsage) {
	type sum struct {
		connected, previous int64
		total, recent       amounts
	}
	sums := map[string]sum{}
	for name, total := range departed {
		sums[name] = sum{total: total}
	}
	for key, c := range clients {
		s := sums[key.account]
		s.total.add(c.total)
		s.recent.add(c.recent)
		if c.oldest != nil {
			s.connected++
		}
		if c.secret == clusterv1.Client_SECRET_PREVIOUS {
			s.previous++
		}
		sums[key.account] = s
	}
	for name, s := range sums {
		all = append(all, &clusterv1.AccountUsage{
			Account: name, Clients: s.connected, ClientsWithPreviousSecret: s.previous,
			Rates: ratesOf(s.recent, interval), Totals: totalsOf(s.total),
		})
	}
	return all
}

func ratesOf(a amounts, interval time.Duration) *clusterv1.Rates {
	rate := func(n int64) float64 { return float64(n) / interval.Seconds() }
	return &clusterv1.Rates{
		SentMessages: rate(a[sentMessages]), SentBytes: rate(a[sentBytes]),
		ReceivedMessages: rate(a[receivedMessages]), ReceivedBytes: rate(a[receivedBytes]),
		Refusals: rate(a[OverQuota] + a[Denied] + a[FailedSend]),
	}
}

func totalsOf(a amounts) *clusterv1.Totals {
	return &clusterv1.Totals{
		SentMessages: a[sentMessages], SentBytes: a[sentBytes],
		ReceivedMessages: a[receivedMessages], ReceivedBytes: a[receivedBytes],
		OverQuota: a[OverQuota], Denied: a[Denied], FailedSends: a[FailedSend],
	}
}
