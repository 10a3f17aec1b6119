package app

import (
	"cmp"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/identity"
	"github.com/tandemlog/tandem/pkg/nearest"
	"github.com/tandemlog/tandem/pkg/service"
)

// Config is the whole configuration of a config sync node. Names follow RocketMQ's where there is one; docs says what
// each key means. An empty file runs one node without a storage, on loopback and in ./data.
type Config struct {
	service.Common

	BrokerClusterName string `yaml:"brokerClusterName"`
	BrokerName        string `yaml:"brokerName"`
	BrokerID          int64  `yaml:"brokerId"`
	StorePathRootDir  string `yaml:"storePathRootDir"`
	Listen            string `yaml:"listen"`
	Advertise         string `yaml:"advertise"`

	Peers                       []string      `yaml:"peers"`
	Standby                     []string      `yaml:"standby"`
	Drill                       bool          `yaml:"drill"`
	Storage                     Storage       `yaml:"storage"`
	Master                      Master        `yaml:"master"`
	Remoting                    Remoting      `yaml:"remoting"`
	BrokerRole                  string        `yaml:"brokerRole"`
	Epoch                       int64         `yaml:"epoch"`
	StartWait                   time.Duration `yaml:"startWait"`
	SyncInterval                time.Duration `yaml:"syncInterval"`
	SyncTimeout                 time.Duration `yaml:"syncTimeout"`
	FlushConsumerOffsetInterval time.Duration `yaml:"flushConsumerOffsetInterval"`
	MaxTopicQueueNums           int           `yaml:"maxTopicQueueNums"`
	RouteGraceTime              time.Duration `yaml:"routeGraceTime"`
	EnableLmq                   bool          `yaml:"enableLmq"`
	LiteExpiryMinute            time.Duration `yaml:"liteExpiryMinute"`

	TLS    grpcx.TLSSection `yaml:"tls"`
	Rights authz.Section    `yaml:"rights"`
}

// Storage is the node's storage.
type Storage struct {
	Address  string        `yaml:"address"`
	Interval time.Duration `yaml:"interval"`
	Timeout  time.Duration `yaml:"timeout"`
}

// Roles as RocketMQ writes them.
const (
	asyncMaster = "ASYNC_MASTER"
	syncMaster  = "SYNC_MASTER"
	slave       = "SLAVE"
)

func defaultConfig() *Config {
	return &Config{
		Common: service.Defaults("127.0.0.1:10923"), Rights: authz.DefaultSection(),
		BrokerClusterName: "DefaultCluster", BrokerName: "broker-a",
		StorePathRootDir: "./data", Listen: "127.0.0.1:10921",
		Storage:    Storage{Interval: 250 * time.Millisecond, Timeout: 3 * time.Second},
		Remoting:   Remoting{MaxConnections: 256, MaxFrame: 16 << 20},
		BrokerRole: asyncMaster, Epoch: 1, StartWait: 3 * time.Second,
		SyncInterval: time.Minute, SyncTimeout: 10 * time.Second,
		FlushConsumerOffsetInterval: 5 * time.Second, MaxTopicQueueNums: 65535, RouteGraceTime: 45 * time.Second,
		LiteExpiryMinute: time.Minute,
	}
}

// Validate checks every key and fills in what follows from others. The error names the key.
func (c *Config) Validate() error {
	for _, check := range []func() error{
		c.checkStandby, c.checkIdentity, c.checkAddresses, c.checkMaster, c.checkRemoting, c.checkTimes, c.checkTLS,
		c.checkRights,
	} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

func (c *Config) checkIdentity() error {
	labels, err := identity.NodeLabels(c.BrokerClusterName, c.BrokerName, c.BrokerID)
	c.Telemetry.Group = labels
	switch {
	case err != nil:
		return err
	case c.StorePathRootDir == "":
		return errdefs.Invalid("storePathRootDir", "is empty")
	case !nearest.Fold(&c.BrokerRole, asyncMaster, syncMaster, slave):
		return errdefs.Invalid("brokerRole", "%q is none of %s, %s, %s", c.BrokerRole, asyncMaster, syncMaster, slave)
	case c.Epoch < 1:
		return errdefs.Invalid("epoch", "%d is not above 0", c.Epoch)
	case c.Storage.Address == "" && c.BrokerRole == slave && len(c.Peers) == 0 && !c.Master.Legacy:
		return errdefs.Invalid("peers", "a slave needs its group")
	case c.MaxTopicQueueNums < 1 || c.MaxTopicQueueNums > 65535:
		return errdefs.Invalid("maxTopicQueueNums", "%d is not within 1 and 65535", c.MaxTopicQueueNums)
	case c.RouteGraceTime < 0 || c.RouteGraceTime > time.Hour:
		return errdefs.Invalid("routeGraceTime", "%v is not within 0s and 1h", c.RouteGraceTime)
	case c.LiteExpiryMinute < time.Millisecond || c.LiteExpiryMinute > time.Minute:
		return errdefs.Invalid("liteExpiryMinute", "%v is not within 1ms and 1m", c.LiteExpiryMinute)
	}
	return nil
}

func (c *Config) checkAddresses() error {
	if err := identity.CheckAddress("listen", c.Listen); err != nil {
		return err
	}
	c.Advertise = cmp.Or(c.Advertise, c.Listen)
	if err := identity.CheckAddress("advertise", c.Advertise); err != nil {
		return err
	}
	if c.Storage.Address != "" {
		if err := identity.CheckAddress("storage.address", c.Storage.Address); err != nil {
			return err
		}
	}
	return identity.CheckPeers("peers", c.ownSite(), c.Advertise, []identity.Own{
		{Key: "listen", Address: c.Listen}, {Key: "advertise", Address: c.Advertise},
	})
}

func (c *Config) checkTimes() error {
	err := cmp.Or(
		errdefs.Within("startWait", c.StartWait, 0, time.Hour),
		errdefs.Within("syncInterval", c.SyncInterval, 10*time.Millisecond, 24*time.Hour),
		errdefs.Within("syncTimeout", c.SyncTimeout, 10*time.Millisecond, time.Hour),
		errdefs.Within("flushConsumerOffsetInterval", c.FlushConsumerOffsetInterval, time.Millisecond, 5*time.Second),
		errdefs.Within("storage.interval", c.Storage.Interval, 100*time.Millisecond, time.Minute),
		errdefs.Within("storage.timeout", c.Storage.Timeout, time.Millisecond, time.Hour),
	)
	if err != nil {
		return err
	}
	if c.Storage.Timeout <= c.Storage.Interval {
		return errdefs.Invalid("storage.timeout", "%v does not exceed storage.interval %v: the role would be lost between two answers",
			c.Storage.Timeout, c.Storage.Interval)
	}
	return nil
}

// checkTLS checks that the files go together, and that the other nodes will take the certificate.
func (c *Config) checkTLS() error {
	if len(c.Peers)+len(c.Standby) > 1 {
		c.TLS = c.TLS.CalledAt(c.Advertise)
		return c.TLS.Validate(c.Advertise)
	}
	return c.TLS.Validate("")
}

// otherPeers are the peers without this node.
func (c *Config) otherPeers() []string {
	return slices.DeleteFunc(slices.Clone(c.ownSite()), func(p string) bool { return p == c.Advertise })
}
