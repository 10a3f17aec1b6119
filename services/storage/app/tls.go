package app

import (
	"log/slog"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/nearest"
	"github.com/tandemlog/tandem/services/storage/internal/replication"
)

// Values of ha.tls.
const (
	tlsOff     = "off"
	tlsPrefer  = "prefer"
	tlsRequire = "require"
)

// checkTLS checks that the files go together, and that the other nodes will take the certificate.
func (c *Config) checkTLS() error {
	switch {
	case !nearest.Fold(&c.HA.TLS, tlsOff, tlsPrefer, tlsRequire):
		return errdefs.Invalid("ha.tls", "%q is none of %s, %s and %s", c.HA.TLS, tlsOff, tlsPrefer, tlsRequire)
	case c.HA.TLS != tlsOff && c.TLS.CertFile == "":
		return errdefs.Invalid("ha.tls", "is %s, and there is no certificate", c.HA.TLS).
			WithRemedy("set tls.certFile, tls.keyFile and tls.caFile")
	case c.HA.TLS == tlsRequire && c.Master.Legacy:
		return errdefs.Invalid("ha.tls", "a RocketMQ master sends its log in plain text").
			WithRemedy("set ha.tls: prefer while master.legacy is set")
	case len(c.HA.Peers)+len(c.HA.Standby) <= 1:
		return c.TLS.Validate("")
	case c.HA.TLS != tlsOff:
		if err := c.TLS.Validate(c.HAAdvertise); err != nil {
			return err
		}
		c.TLS = c.TLS.CalledAt(c.Advertise, c.HAAdvertise)
	default:
		c.TLS = c.TLS.CalledAt(c.Advertise)
	}
	return c.TLS.Validate(c.Advertise)
}

// linkTLS returns the settings of both ends of the raw link.
func (c *Config) linkTLS(log *slog.Logger) (accept, connect replication.TLS, err error) {
	if c.HA.TLS == tlsOff {
		return accept, connect, nil
	}
	accept.Required, connect.Required = c.HA.TLS == tlsRequire, c.HA.TLS == tlsRequire
	accept.Config, connect.Config, err = c.TLS.Configs(log)
	return accept, connect, err
}
