package app

import (
	"cmp"
	"maps"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/service"
	configsync "github.com/tandemlog/tandem/services/configsync/app"
	proxy "github.com/tandemlog/tandem/services/proxy/app"
	storage "github.com/tandemlog/tandem/services/storage/app"
)

// Config is the configuration of a broker: a few keys, and a section for each service with all of its own. The empty
// file runs: one node, loopback, ./data.
type Config struct {
	service.Common

	BrokerClusterName string          `yaml:"brokerClusterName"`
	BrokerName        string          `yaml:"brokerName"`
	Nodes             []string        `yaml:"nodes"`
	Node              string          `yaml:"node"`
	Witness           string          `yaml:"witness"`
	Standby           []string        `yaml:"standby"`
	Drill             bool            `yaml:"drill"`
	StorePathRootDir  string          `yaml:"storePathRootDir"`
	FileReservedTime  storage.Hours   `yaml:"fileReservedTime"`
	Archive           storage.Archive `yaml:"archive"`
	Rights            authz.Section   `yaml:"rights"`

	Storage    storage.Config    `yaml:"storage"`
	ConfigSync configsync.Config `yaml:"configsync"`
	Proxy      proxy.Config      `yaml:"proxy"`

	self node // is this node, as others name it
}

// endpoint returns the address of the proxy, as clients name it.
func (c *Config) endpoint() string { return c.self.reaching(c.Proxy.Listen) }

// parts is the number of services, which stop one after the other.
const parts = 3

const defaultShutdown = parts * service.DefaultShutdownTimeout

func defaultConfig() *Config {
	s := storage.Spec("").NewConfig()
	c := &Config{
		Common: s.Common, BrokerClusterName: s.BrokerClusterName, BrokerName: s.BrokerName,
		StorePathRootDir: s.StorePathRootDir, Archive: s.Archive, Rights: s.Rights,
		Storage: *s, ConfigSync: *configsync.Spec("").NewConfig(), Proxy: *proxy.Spec("").NewConfig(),
	}
	c.ShutdownTimeout = defaultShutdown
	return c
}

// Validate has each service check its section. The error names the key.
func (c *Config) Validate() error {
	c.ShutdownTimeout = cmp.Or(c.ShutdownTimeout, defaultShutdown)
	common := service.Common{Telemetry: c.Telemetry, ShutdownTimeout: c.ShutdownTimeout / parts, FS: c.FS}
	c.Storage.Common, c.ConfigSync.Common, c.Proxy.Common = common, common, common
	c.Proxy.NoteOwnNode(c.Storage.Advertise)
	err := cmp.Or(c.Archive.Validate(), inSection("storage", c.Storage.Validate()))
	if !c.Storage.WitnessOnly() {
		err = cmp.Or(err, inSection("configsync", c.ConfigSync.Validate()), inSection("proxy", c.Proxy.Validate()),
			c.checkRights())
	}
	c.Telemetry.Group = maps.Clone(c.Storage.Telemetry.Group)
	return err
}

// inSection makes the key that an error of a service names one of the broker's.
func inSection(section string, err error) error {
	if e, ok := err.(*errdefs.Error); ok && e.Field != "" { //nolint:errorlint // what wraps one has its text already
		if e.Field == "rights.keyFile" { // The services inherit it.
			return e
		}
		return e.WithField(section + "." + e.Field)
	}
	return err
}
