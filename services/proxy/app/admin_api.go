package app

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"

	"google.golang.org/grpc"

	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/nearest"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/tracing"
	"github.com/tandemlog/tandem/services/internal/adminapi"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/peers"
)

// Values of adminAPI.
const adminAuto, adminOn, adminOff = "auto", "on", "off"

const adminPackage = "tandem.admin.v1"

func (c *Config) checkAdminAPI() error {
	c.AdminAPI = cmp.Or(c.AdminAPI, adminAuto)
	if !nearest.Fold(&c.AdminAPI, adminAuto, adminOn, adminOff) {
		return errdefs.Invalid("adminAPI", "%q is none of %s, %s, %s", c.AdminAPI, adminAuto, adminOn, adminOff)
	}
	return nil
}

// adminRisk says why the admin API could let callers do more than they can do at the nodes, or returns "".
func (c *Config) adminRisk(ports []classicPort) string {
	beyondLoopback := func(p classicPort) bool {
		a, ok := p.Addr().(*net.TCPAddr)
		return !ok || !a.IP.IsLoopback()
	}
	switch {
	case c.Rights.Mode == authz.Enforce:
		return ""
	case slices.ContainsFunc(ports, beyondLoopback) || len(c.TrustedBalancers) > 0:
		return "other machines can reach it"
	case c.Rights.KeyFile != "":
		return "every caller would act with its cluster key"
	case c.BrokerTLS.CertFile != "":
		return "every caller would act with its client certificate"
	}
	return ""
}

// adminRefusal returns the answer to all calls of the admin API, or nil if the API is on.
func (c *Config) adminRefusal(risk string) error {
	const setting = "the proxy's setting adminAPI (in a broker, proxy.adminAPI)"
	switch {
	case c.AdminAPI == adminOff:
		return adminapi.ErrOff.WithRemedy("ask another proxy, or change %s", setting)
	case c.AdminAPI == adminOn || risk == "":
		return nil
	case c.Rights.Mode != authz.Off && c.Rights.KeyFile != "": // Changes need the key, as they do at the nodes.
		return nil
	}
	return adminapi.ErrOff.WithMsg("the admin API is off, because this proxy asks for no cluster key and %s", risk).
		WithRemedy("set rights.keyFile and a rights.mode other than off, or set %s to on if every caller may "+
			"administer the cluster", setting)
}

// adminRegistrar returns where the services of the admin API are registered, and warns if they are open to everybody.
func adminRegistrar(
	c *Config, env *service.Env, server grpc.ServiceRegistrar, ports []classicPort,
) access.AdminRegistrar {
	risk := c.adminRisk(ports)
	if c.AdminAPI == adminOn && risk != "" {
		env.Logger.Warn("adminAPI is on and ACLs are not enforced: every client of this proxy may administer the cluster",
			slog.String("risk", risk), slog.String("remedy", "remove the setting, and give administrators the cluster key"))
	}
	return access.AdminRegistrar{Server: server, RefuseAllWith: c.adminRefusal(risk)}
}

// serveAdminAPI registers the admin API, which has its own connections to the nodes. The actor's end ends its calls.
func serveAdminAPI(
	ctx context.Context, c *Config, env *service.Env, gate *access.Gate, self *peers.Announcer, to access.AdminRegistrar,
) (service.Actor, error) {
	cluster, err := admin.OpenWithinProxy(tracing.Untraced(ctx), self.OwnReport, admin.Options{
		TLS: c.BrokerTLS.tls(), Credentials: gate.Credentials(), MaxMessage: c.maxBrokerMessage(), Clustered: true,
		Network: env.Machine.Network, TracerProvider: env.TracerProvider,
	})
	if err != nil {
		return service.Actor{}, err
	}
	env.Defer("admin API", func(error) error { return cluster.Close() })
	limiter := access.NewAdminLimiter()
	api := &adminapi.Server{
		Cluster: func(ctx context.Context) (*admin.Cluster, error) {
			cluster.RefreshIfDue(ctx)
			return cluster, nil
		},
		Admit: func(ctx context.Context, stream bool) (context.Context, func(), error) {
			return limiter.Admit(ctx, gate.AccountOrHost(ctx), stream)
		},
		AwaitAccounts: gate.AwaitAccountsVersion,
	}
	api.Register(to)
	return service.Actor{Name: "admin API", Run: limiter.Run}, nil
}
