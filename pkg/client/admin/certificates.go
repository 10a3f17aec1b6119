package admin

import (
	"slices"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
)

// examineCertificates adds a notice for each expiring certificate and a problem for each unusable one, with the
// processes that use it.
func (s *Status) examineCertificates() {
	var found []diagnosis.Finding
	users := map[diagnosis.Finding][]string{}
	add := func(addr string, certificates []*clusterv1.ExpiringCertificate) {
		for _, c := range certificates {
			f := diagnosis.Certificate(c, s.At)
			if !slices.Contains(found, f) {
				found = append(found, f)
			}
			users[f] = appendNew(users[f], addr)
		}
	}
	for _, b := range s.Brokers {
		for _, n := range b.Storages {
			add(n.Addr, n.Status.GetExpiringCertificates())
		}
		add(b.Witness.GetAddress(), b.Witness.GetExpiringCertificates())
		for _, n := range b.ConfigSyncs {
			add(n.Addr, n.Status.GetExpiringCertificates())
		}
	}
	for _, p := range s.Proxies {
		add(p.Address, p.Report.GetExpiringCertificates())
	}
	for _, m := range s.Ledger {
		add(m.Addr, m.Status.GetExpiringCertificates())
	}
	for _, f := range found {
		p := Problem{Code: f.Code, Address: users[f][0], Reason: f.Reason, Remedy: f.Remedy}
		p.Notice = f.Code == diagnosis.ReasonCertificateExpires
		if others := users[f][1:]; len(others) > 0 {
			p.Reason += ", also at " + firstNames(others)
		}
		s.Problems = append(s.Problems, p)
	}
}
