package app

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/identity"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// Config is the configuration of a proxy. Names follow RocketMQ's where there is one; docs says what each key means.
// The empty file runs: loopback, in front of a storage and a config sync node with their own defaults.
type Config struct {
	service.Common

	Listen         string   `yaml:"listen"`
	ExternalListen string   `yaml:"externalListen"`
	Storages       []string `yaml:"storages"`
	ConfigSyncs    []string `yaml:"configsyncs"`

	AutoCreateTopicEnable       bool  `yaml:"autoCreateTopicEnable"`
	DefaultTopicQueueNums       int32 `yaml:"defaultTopicQueueNums"`
	AutoCreateSubscriptionGroup bool  `yaml:"autoCreateSubscriptionGroup"`
	EnableTopicMessageTypeCheck bool  `yaml:"enableTopicMessageTypeCheck"`

	MaxMessageSize     service.Size  `yaml:"maxMessageSize"`
	MaxDelayTime       time.Duration `yaml:"maxDelayTime"`
	MinInvisibleTime   time.Duration `yaml:"minInvisibleTime"`
	LongPollingTimeout time.Duration `yaml:"longPollingTimeout"`
	MaxReceives        int           `yaml:"maxReceives"`
	DrainDelay         time.Duration `yaml:"drainDelay"`

	AdminAPI string  `yaml:"adminAPI"`
	Classic  Classic `yaml:"classic"`

	AllowPlainText bool      `yaml:"allowPlainText"`
	TLS            PortTLS   `yaml:"tls"`
	BrokerTLS      BrokerTLS `yaml:"brokerTls"`

	Rights           authz.Section `yaml:"rights"`
	TrustedBalancers []string      `yaml:"trustedBalancers"`

	brokers   []route.Addresses // Storages and ConfigSyncs, grouped by Validate
	balancers []netip.Prefix    // TrustedBalancers
	ownNode   string            `yaml:"-"` // see NoteOwnNode
}

// PortTLS is for the clients' port. It has no mode, because allowPlainText says that.
type PortTLS struct {
	CertFile          string `yaml:"certFile"`
	KeyFile           string `yaml:"keyFile"`
	CAFile            string `yaml:"caFile"`
	RequireClientCert bool   `yaml:"requireClientCert"`
}

// TLS is what the server is made with.
func (t PortTLS) TLS() grpcx.TLS { return t.section().TLS() }

func (t PortTLS) section() grpcx.TLSSection {
	return grpcx.TLSSection{CertFile: t.CertFile, KeyFile: t.KeyFile, CAFile: t.CAFile, RequireClientCert: t.RequireClientCert}
}

// BrokerTLS is for the calls to storages and config sync nodes.
type BrokerTLS struct {
	Enable   bool   `yaml:"enable"`
	CertFile string `yaml:"certFile"`
	KeyFile  string `yaml:"keyFile"`
	CAFile   string `yaml:"caFile"`
}

func (t BrokerTLS) tls() grpcx.TLS {
	return grpcx.TLS{Enable: t.Enable, CertFile: t.CertFile, KeyFile: t.KeyFile, CAFile: t.CAFile}
}

// defaultBroker is the broker group of an address that names none.
const defaultBroker = "broker-a"

func defaultConfig() *Config {
	return &Config{
		Common: service.Defaults("127.0.0.1:8083"), Rights: authz.DefaultSection(),
		Listen: "127.0.0.1:8081", Storages: []string{"127.0.0.1:10911"}, ConfigSyncs: []string{"127.0.0.1:10921"},
		DefaultTopicQueueNums: 8, AutoCreateSubscriptionGroup: true, EnableTopicMessageTypeCheck: true,
		MaxMessageSize: 4 << 20, MaxDelayTime: 24 * time.Hour, MinInvisibleTime: 10 * time.Second,
		LongPollingTimeout: 5 * time.Second, MaxReceives: 10000, AllowPlainText: true, AdminAPI: adminAuto,
		Classic: Classic{
			VIPChannel: true, MaxPullMessages: 32, MaxPullBytes: 256 << 10,
			SendMsgTimeout: 3 * time.Second, Routes: routesAuto, DrainTimeout: defaultDrainTimeout,
		},
	}
}

// Validate checks every key and groups the addresses. The error names the key.
func (c *Config) Validate() error {
	return cmp.Or(
		identity.CheckAddress("listen", c.Listen),
		c.checkBrokers(),
		c.checkRights(),
		errdefs.Within("defaultTopicQueueNums", c.DefaultTopicQueueNums, 1, 65535),
		errdefs.Within("classic.maxPullMessages", c.Classic.MaxPullMessages, 1, MostPullMessages),
		errdefs.Within("classic.maxPullBytes", c.Classic.MaxPullBytes, 1, MostPullBytes),
		errdefs.Within("classic.sendMsgTimeout", c.Classic.SendMsgTimeout, 100*time.Millisecond, time.Minute),
		errdefs.Within("maxMessageSize", c.MaxMessageSize, 1, 256<<20),
		errdefs.Within("maxDelayTime", c.MaxDelayTime, time.Second, 366*24*time.Hour),
		errdefs.Within("minInvisibleTime", c.MinInvisibleTime, time.Millisecond, time.Hour),
		errdefs.Within("longPollingTimeout", c.LongPollingTimeout, time.Second, 20*time.Second),
		errdefs.Within("maxReceives", c.MaxReceives, 1, 1<<20),
		c.checkClassic(),
		c.checkAdminAPI(),
		c.checkDrain(),
		errdefs.Within("classic.drainTimeout", c.Classic.DrainTimeout, 0, max(time.Hour, c.DrainDelay)),
		c.checkTLS(),
	)
}

func (c *Config) checkDrain() error {
	if most := cmp.Or(c.ShutdownTimeout, service.DefaultShutdownTimeout) / 3; c.DrainDelay < 0 || c.DrainDelay > most {
		return errdefs.Invalid("drainDelay", "%v is not within 0s and %v, a third of shutdownTimeout", c.DrainDelay, most)
	}
	return nil
}

func (c *Config) checkBrokers() error {
	taken := []identity.Own{{Key: "listen", Address: c.Listen}}
	storages, err := byBroker("storages", c.Storages, &taken)
	if err != nil {
		return err
	}
	tables, err := byBroker("configsyncs", c.ConfigSyncs, &taken)
	if err != nil {
		return err
	}
	names, others := slices.Sorted(maps.Keys(storages)), slices.Sorted(maps.Keys(tables))
	if !slices.Equal(names, others) {
		return errdefs.Invalid("configsyncs", "names the broker groups %v, and storages names %v", others, names).
			WithRemedy("list the nodes of each broker group in both, as NAME/host:port")
	}
	c.brokers = nil
	for _, name := range names {
		named := func(entry string) bool { return strings.HasPrefix(entry, name+"/") }
		c.brokers = append(c.brokers, route.Addresses{
			Name: name, Storages: storages[name], ConfigSyncs: tables[name],
			HasDefaultName: !slices.ContainsFunc(slices.Concat(c.Storages, c.ConfigSyncs), named),
		})
	}
	return nil
}

// byBroker groups addresses, written [NAME/]host:port, by name. None may be among those taken, to which they are added.
func byBroker(key string, list []string, taken *[]identity.Own) (map[string][]string, error) {
	if len(list) == 0 {
		return nil, errdefs.Invalid(key, "is empty").WithRemedy("name at least one node, as host:port")
	}
	groups := map[string][]string{}
	for i, entry := range list {
		key := fmt.Sprintf("%s[%d]", key, i)
		name, addr, named := strings.Cut(entry, "/")
		if !named {
			name, addr = defaultBroker, entry
		}
		if err := cmp.Or(identity.CheckName(key, name), identity.CheckAddress(key, addr)); err != nil {
			return nil, err
		}
		if other := identity.Is(addr, *taken); other != "" {
			return nil, errdefs.Invalid(key, "%s is also the address of %s", addr, other)
		}
		*taken = append(*taken, identity.Own{Key: key, Address: addr})
		groups[name] = append(groups[name], addr)
	}
	return groups, nil
}

func (c *Config) checkTLS() error {
	switch {
	case c.AllowPlainText && c.TLS.RequireClientCert:
		return errdefs.Invalid("tls.requireClientCert", "has no effect on clients that speak plain text").
			WithRemedy("set allowPlainText: false")
	case !c.AllowPlainText && c.TLS.CertFile == "":
		return errdefs.Invalid("allowPlainText", "is false, and there is no certificate").
			WithRemedy("set tls.certFile and tls.keyFile")
	}
	_, err := grpcx.NewDialer(grpcx.ClientOptions{TLS: c.BrokerTLS.tls()}) // it reads the files
	if e := errdefs.As(err); e != nil {
		return e.WithField("brokerTls" + strings.TrimPrefix(e.Field, "tls"))
	}
	return cmp.Or(err, c.TLS.section().Validate(""))
}

// maxMessage bounds a gRPC message. A body of up to twice the limit is read, so that its sender gets the protocol's
// own code and not a failure of the transport.
func (c *Config) maxMessage() int { return max(2*int(c.MaxMessageSize)+1<<20, grpcx.DefaultMaxMessage) }

// maxBrokerMessage bounds a gRPC message to or from a node, such as the records for a classic pull.
func (c *Config) maxBrokerMessage() int {
	return max(c.maxMessage(), int(c.Classic.MaxPullBytes)+1<<20)
}
