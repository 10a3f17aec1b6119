package admin

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
)

func TestASharedCertificateIsOneNotice(t *testing.T) {
	end := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	ca := []*clusterv1.ExpiringCertificate{{File: "ca.crt", Subject: "CN=ca", ExpiresAt: timestamppb.New(end)}}
	storage := diagnosis.Storage{Addr: "s:1", Status: &storagev1.StatusResponse{ExpiringCertificates: ca}}
	for verb, now := range map[string]time.Time{"expires": end.Add(-time.Hour), "has expired": end.Add(time.Hour)} {
		s := &Status{
			At: now,
			Brokers: []BrokerStatus{{
				Storages:    []StorageStatus{{Storage: storage}},
				Witness:     &storagev1.WitnessStatus{Address: "w:1", ExpiringCertificates: ca},
				ConfigSyncs: []diagnosis.ConfigSync{{Addr: "c:1", Status: &configsyncv1.StatusResponse{ExpiringCertificates: ca}}},
			}},
			Proxies: []ProxyStatus{{Address: "p:1", Up: true, Report: &clusterv1.Proxy{ExpiringCertificates: ca}}},
			Ledger:  []diagnosis.Member{{Addr: "l:1", Status: &ledgerv1.StatusResponse{ExpiringCertificates: ca}}},
		}
		s.examineCertificates()
		want := verb + ` on 2030-01-02 03:04:05 UTC: "CN=ca" in ca.crt, also at w:1, c:1, p:1, l:1`
		if len(s.Problems) != 1 || !s.Healthy() || !strings.HasSuffix(s.Problems[0].Reason, want) {
			t.Errorf("%+v, want one notice that ends with %s", s.Problems, want)
		}
	}
}

func TestAnUnusableCertificateIsAProblem(t *testing.T) {
	wrong := []*clusterv1.ExpiringCertificate{{File: "node.crt", Problem: "it is only for servers"}}
	s := &Status{Proxies: []ProxyStatus{{Address: "p:1", Up: true, Report: &clusterv1.Proxy{ExpiringCertificates: wrong}}}}
	s.examineCertificates()
	if s.Healthy() || s.Problems[0].Code != "CERTIFICATE_UNUSABLE" || !strings.Contains(s.Problems[0].Reason, "servers") {
		t.Errorf("%+v", s.Problems)
	}
}
