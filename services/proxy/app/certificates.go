package app

import (
	"context"
	"log/slog"

	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/internal/process/certwatch"
	"github.com/tandemlog/tandem/services/proxy/internal/peers"
)

// watchCertificates has the announcer report the certificates of the clients' port and of the calls to the nodes.
func watchCertificates(c *Config, env *service.Env, announcer *peers.Announcer) service.Actor {
	certs := certwatch.Open(certwatch.FilesOfServer(c.TLS.TLS()), certwatch.FilesOfClient(c.BrokerTLS.tls()))
	if err := certs.RegisterGauge(env.MeterProvider); err != nil {
		env.Logger.Error("metric not registered", slog.Any("error", err))
	}
	announcer.ExpiringCertificates = certs.ExpiringCerts
	return service.Actor{Name: "certificates", Run: func(ctx context.Context) error { return certs.Run(ctx, env.Logger) }}
}
