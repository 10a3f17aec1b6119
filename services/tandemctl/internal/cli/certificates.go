package cli

import (
	"context"
	"log/slog"
	"time"

	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/internal/process/certwatch"
)

// certificates shows expiring certificates. Each line begins with owner.
func (p page) certificates(owner string, expiring []*clusterv1.ExpiringCertificate) {
	for _, c := range expiring {
		f := diagnosis.Certificate(c, p.now)
		p.reason(owner+f.Reason, f.Remedy)
	}
}

// warnOfOwnCertificates reports the operator's own files, of which no node knows.
func (a *app) warnOfOwnCertificates() {
	own := certwatch.Open(certwatch.FilesOfClient(a.clusterOptions().TLS))
	a.page(a.errOut, time.Now()).certificates("tandemctl: ", own.ExpiringCerts())
}

// watchConsoleCertificates logs the expiring certificates of the console until ctx ends.
func (a *app) watchConsoleCertificates(ctx context.Context, f consoleFlags) error {
	https := certwatch.FilesOfServer(grpcx.TLS{CertFile: f.cert, KeyFile: f.key})
	log := slog.New(slog.NewTextHandler(a.errOut, nil))
	return certwatch.Open(https, certwatch.FilesOfClient(a.clusterOptions().TLS)).Run(ctx, log)
}
