package app

import (
	"errors"
	"os"
	"strings"
	"testing"
	"time"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
)

func TestAPairReportsCertificatesUntilTheyAreRenewed(t *testing.T) {
	t.Parallel()
	old, renewed := servicetest.SelfSignedUntil(t, time.Now().AddDate(0, 0, 29)), servicetest.SelfSigned(t)
	withTLS := func(c *Config) {
		c.TLS = grpcx.TLSSection{CertFile: old + ".crt", KeyFile: old + ".key", Mode: grpcx.TLSAccept}
	}
	witness := newNode(t, 0, witnessOnly, withTLS).start()
	master, slave := pairOf(witness, withTLS)
	slave.start()
	reports := func(count int) func(*storagev1.StatusResponse) bool {
		return func(s *storagev1.StatusResponse) bool {
			return len(s.GetExpiringCertificates()) == count &&
				len(s.GetFailover().GetWitness().GetExpiringCertificates()) == count
		}
	}
	master.start().await("its own certificate and that of the witness", reports(1))
	for _, n := range []*node{master, witness} {
		if !strings.Contains(n.metrics(), `tandem_certificate_time_left_seconds{file="`+old) {
			t.Errorf("the %s has no metric of its certificate", n.cfg.BrokerRole)
		}
	}
	if err := errors.Join(os.Rename(renewed+".crt", old+".crt"), os.Rename(renewed+".key", old+".key")); err != nil {
		t.Fatal(err)
	}
	master.await("the end of both reports", reports(0))
}
