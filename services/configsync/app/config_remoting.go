package app

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"strconv"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/identity"
	"github.com/tandemlog/tandem/pkg/service"
)

// Master is a RocketMQ broker whose tables a slave keeps. Masters of Tandem are found among the peers.
type Master struct {
	// Legacy makes the node follow that broker until the log has its first Tandem master.
	Legacy bool `yaml:"legacy"`
	// The broker at Address is asked every syncInterval, and each answer must be there within syncTimeout.
	Address          string `yaml:"address"`
	TakeLowerOffsets bool   `yaml:"takeLowerOffsets"`
	CredentialsFile  string `yaml:"credentialsFile"`
	TLS              bool   `yaml:"tls"`
	TLSCAFile        string `yaml:"tlsCaFile"`
}

// Remoting is for RocketMQ's slaves and name servers.
type Remoting struct {
	Listen         string       `yaml:"listen"`
	BrokerAddr     string       `yaml:"brokerAddr"`
	HAServerAddr   string       `yaml:"haServerAddr"`
	ProxyAddr      string       `yaml:"proxyAddr"`
	NameServers    []string     `yaml:"nameServers"`
	LegacyPeers    []string     `yaml:"legacyPeers"`
	MaxConnections int          `yaml:"maxConnections"`
	MaxFrame       service.Size `yaml:"maxFrame"`
}

func (c *Config) checkMaster() error {
	m := &c.Master
	switch {
	case !m.Legacy && (m.Address != "" || m.TakeLowerOffsets):
		return errdefs.Invalid("master.legacy", "is not set; master.address is that of a RocketMQ broker, Tandem's masters are found among the peers")
	case !m.Legacy:
		return nil
	case c.Storage.Address == "" && c.BrokerRole != slave:
		return errdefs.Invalid("master.legacy", "is for brokerRole %s only", slave)
	case m.Address == "":
		return errdefs.Invalid("master.address", "is empty; master.legacy needs the remoting address of the RocketMQ broker")
	case m.TLSCAFile != "" && !m.TLS:
		return errdefs.Invalid("master.tls", "is not set; master.tlsCaFile is for it")
	}
	if _, err := m.credentials(); err != nil {
		return err
	}
	if _, err := m.dialer(nil); err != nil {
		return err
	}
	return identity.CheckAddress("master.address", m.Address)
}

func (c *Config) checkRemoting() error {
	r := &c.Remoting
	if r.MaxFrame < 64<<10 || r.MaxFrame > 1<<30 {
		return errdefs.Invalid("remoting.maxFrame", "%v is not within 64KiB and 1GiB", r.MaxFrame)
	}
	if r.MaxConnections < 1 || r.MaxConnections > 65535 {
		return errdefs.Invalid("remoting.maxConnections", "%d is not within 1 and 65535", r.MaxConnections)
	}
	if r.ProxyAddr != "" {
		return r.checkProxy()
	}
	if r.Listen == "" {
		if len(r.NameServers) > 0 {
			return errdefs.Invalid("remoting.listen", "is empty; remoting.nameServers need an address").
				WithRemedy("set it for RocketMQ's slaves, 127.0.0.1:10931 for example; or remoting.proxyAddr for clients")
		}
		return nil
	}
	if err := identity.CheckAddress("remoting.listen", r.Listen); err != nil {
		return err
	}
	r.BrokerAddr = cmp.Or(r.BrokerAddr, r.Listen)
	for _, a := range []struct{ key, addr string }{{"remoting.listen", r.Listen}, {"remoting.brokerAddr", r.BrokerAddr}} {
		if err := identity.CheckAddress(a.key, a.addr); err != nil {
			return err
		}
		if _, err := vipChannelAddress(a.addr); err != nil {
			return errdefs.Invalid(a.key, "%v", err)
		}
	}
	if r.HAServerAddr != "" {
		if err := checkReachable("remoting.haServerAddr", r.HAServerAddr); err != nil {
			return err
		}
	}
	return c.checkNameServers()
}

func (c *Config) checkNameServers() error {
	r := &c.Remoting
	if len(r.NameServers) == 0 {
		return nil
	}
	if err := checkReachable("remoting.brokerAddr", r.BrokerAddr); err != nil {
		return err
	}
	if r.HAServerAddr == "" {
		return errdefs.Invalid("remoting.haServerAddr", "is empty; slaves that find this node need the raw address of its storage")
	}
	return r.checkNameServerList()
}

func (r *Remoting) checkProxy() error {
	switch {
	case r.Listen != "":
		return errdefs.Invalid("remoting.proxyAddr", "is set with remoting.listen, and a name server keeps one address of a master").
			WithRemedy("remove remoting.listen, which is for RocketMQ's slaves")
	case len(r.NameServers) == 0:
		return errdefs.Invalid("remoting.nameServers", "is empty; remoting.proxyAddr is registered there")
	}
	return cmp.Or(checkReachable("remoting.proxyAddr", r.ProxyAddr), r.checkNameServerList())
}

func (r *Remoting) checkNameServerList() error {
	seen := map[string]bool{}
	for i, ns := range r.NameServers {
		field := fmt.Sprintf("remoting.nameServers[%d]", i)
		if err := identity.CheckAddress(field, ns); err != nil {
			return err
		}
		if seen[ns] {
			return errdefs.Invalid(field, "%s is listed twice", ns)
		}
		seen[ns] = true
	}
	return nil
}

// checkReachable checks an address that is advertised.
func checkReachable(key, addr string) error {
	if err := identity.CheckAddress(key, addr); err != nil {
		return err
	}
	host, port, _ := net.SplitHostPort(addr) // CheckAddress has parsed it.
	ip, err := netip.ParseAddr(host)
	if host == "" || port == "0" || err == nil && ip.IsUnspecified() {
		return errdefs.Invalid(key, "%s is no address that others could reach", addr)
	}
	return nil
}

// vipChannelAddress returns the address two ports below: RocketMQ's slaves ask for topics there.
func vipChannelAddress(addr string) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", err
	}
	n, err := strconv.Atoi(port)
	if err != nil || n < 3 {
		return "", fmt.Errorf("%s has no port above 2: RocketMQ's slaves use the one two below, too", addr)
	}
	return net.JoinHostPort(host, strconv.Itoa(n-2)), nil
}
