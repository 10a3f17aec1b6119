package app

import (
	"context"

	"github.com/tandemlog/tandem/services/internal/process/certwatch"
)

func (a *app) openCertificates() error {
	a.certs = certwatch.Open(certwatch.FilesOfServer(a.cfg.TLS.TLS()))
	return a.certs.RegisterGauge(a.env.MeterProvider)
}

func (a *app) watchCertificates(ctx context.Context) error { return a.certs.Run(ctx, a.env.Logger) }
