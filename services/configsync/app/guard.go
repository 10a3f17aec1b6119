package app

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/services/configsync/internal/accounts"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry/disk"
	"github.com/tandemlog/tandem/services/internal/process/certwatch"
	"github.com/tandemlog/tandem/services/internal/rights/follow"
)

// checkRights checks the ACL settings, and restricts remoting.listen: RocketMQ's slaves have no identity there but
// their address.
func (c *Config) checkRights() error {
	if err := c.Rights.Validate(c.FS, authz.Encrypts(c.TLS), c.Listen); err != nil {
		return err
	}
	for i, p := range c.Remoting.LegacyPeers {
		if _, err := netip.ParseAddr(p); err != nil {
			return errdefs.Invalid(fmt.Sprintf("remoting.legacyPeers[%d]", i), "%q is not an IP address", p)
		}
	}
	if c.Remoting.Listen != "" && len(c.Remoting.LegacyPeers) == 0 {
		return errdefs.Invalid("remoting.legacyPeers", "is empty, so no slave can fetch the tables at remoting.listen").
			WithRemedy("list the IP addresses of RocketMQ's slaves, or remove remoting.listen")
	}
	return c.Rights.CheckPeers(c.Advertise, slices.Concat(c.Peers, c.Standby, []string{c.Storage.Address})...)
}

func (a *app) openGuard() (err error) {
	a.rights, err = authz.Open(authz.Options{
		Section: a.cfg.Rights, Service: "configsync", Cluster: a.cfg.BrokerClusterName,
		Log: a.env.Logger, Meters: a.env.MeterProvider, FS: a.env.Machine.FS, Interfaces: a.env.Machine.Addresses,
	})
	if err == nil {
		a.env.Defer("guard", func(error) error { return a.rights.Close() })
	}
	return err
}

// legacyListener takes connections from remoting.legacyPeers only. One goroutine accepts.
type legacyListener struct {
	net.Listener
	peers  []netip.Addr
	log    *slog.Logger
	logged time.Time
}

func (a *app) onlyLegacyPeers(ln net.Listener) net.Listener {
	l := &legacyListener{Listener: ln, log: a.env.Logger}
	for _, p := range a.cfg.Remoting.LegacyPeers {
		l.peers = append(l.peers, netip.MustParseAddr(p).Unmap().WithZone("")) // Validate has parsed it
	}
	return l
}

func (l *legacyListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		from, ok := conn.RemoteAddr().(*net.TCPAddr)
		if ok && slices.Contains(l.peers, from.AddrPort().Addr().Unmap().WithZone("")) {
			return conn, nil
		}
		if time.Since(l.logged) > 10*time.Second {
			l.logged = time.Now()
			l.log.Warn("a connection is refused: its address is not in remoting.legacyPeers",
				slog.String("peer", conn.RemoteAddr().String()))
		}
		_ = conn.Close() // nothing was written
	}
}

func (a *app) openAccounts() error {
	c := a.cfg
	a.accounts = accounts.Open(accounts.Options{
		Follow: follow.Options{
			Guard: a.rights, Service: "configsync", Group: c.BrokerName, Address: c.Advertise, Section: c.Rights,
			TLS: c.TLS.TLS(), FS: a.fs, Copy: filepath.Join(c.StorePathRootDir, configDir, disk.OwnDir, follow.CopyName),
			Network: a.env.Machine.Network, Log: a.env.Logger,
		},
		Peers: c.otherPeers(), Role: a.role, Replica: a.replica, Dial: a.conns.Get, LogID: a.logID,
		Group:        slices.Concat(c.Peers, c.Standby),
		UpstreamSite: a.upstreamSite, PreviousSite: a.previousSite, Drill: c.Drill,
	})
	configsyncv1.RegisterRightsServiceServer(a.server, a.accounts)
	return nil
}

func (a *app) openCertificates() error {
	a.certs = certwatch.Open(certwatch.FilesOfServer(a.cfg.TLS.TLS()),
		certwatch.Files{CA: a.cfg.Master.TLSCAFile, NeverReloaded: true})
	return a.certs.RegisterGauge(a.env.MeterProvider)
}

func (a *app) watchCertificates(ctx context.Context) error { return a.certs.Run(ctx, a.env.Logger) }
