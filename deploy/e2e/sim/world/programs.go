package world

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/telemetry"
	broker "github.com/tandemlog/tandem/services/broker/app"
	configsync "github.com/tandemlog/tandem/services/configsync/app"
	proxy "github.com/tandemlog/tandem/services/proxy/app"
	storage "github.com/tandemlog/tandem/services/storage/app"
)

// The ports of the services, which are their defaults.
const (
	StoragePort    = 10911
	ConfigSyncPort = 10921
	ProxyPort      = 8081

	replicationPort = 10912
	// firstClassicPort is the first broker group's classic port, where there are several.
	firstClassicPort = 8091
)

// The folder of each service on its disk, and the log's folder within a storage's folder.
const (
	Folder    = "/data"
	LogFolder = Folder + "/commitlog"
)

// The sizes of a file of the log, and of a log with retention, bytes. The applications write that much in about 40 s.
const (
	LogFileSize = 64 << 10
	MaxLogSize  = 4 * LogFileSize
)

// FileSize returns the bytes of a file of the log, without Options.LargeMessages.
func (w *World) FileSize() int {
	switch {
	case w.Overload:
		return 4 << 20
	case w.Crowd:
		return 8 << 20
	default:
		return LogFileSize
	}
}

// fileReservedTime is MaxLogAge with Options.AgeLimit, and ShortAge with a Retention by age.
const (
	MaxLogAge = 72 * time.Hour
	ShortAge  = 90 * time.Second
)

// LiteExpiryMinute is how long a minute of lite.topic.expiration lasts, so that lite topics expire in a short run.
const LiteExpiryMinute = 4 * time.Second

// ExpiryHour is how long an hour of expiry lasts with Options.Expiry. The first packs then go after about five minutes.
const ExpiryHour = 2 * time.Second

// archive.keep and archive.restoreWindow, in hours.
const (
	KeepHours   = 90
	WindowHours = 48
)

// Hours returns how long some hours of the archive's expiry last.
func (w *World) Hours(n int) time.Duration {
	if w.Expiry {
		return time.Duration(n) * ExpiryHour
	}
	return time.Duration(n) * time.Hour
}

// ClusterKey is the content of each service's key file.
const ClusterKey = "0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef"

const (
	keyFile = "/cluster.key"
	version = "simulated"
)

// program runs a service until ctx ends, which stands for SIGTERM. If spans is nil, it exports none.
type program func(ctx context.Context, m service.Machine, log, spans io.Writer) error

// programOf does what service.Main does with these -set flags. common finds the keys that all services have, and
// sets what no key can.
func programOf[C any](spec service.Spec[C], common func(*C) service.Common, keys ...string) program {
	keys = append(keys, "telemetry.debugListen=") // it would listen on the real machine
	return func(ctx context.Context, m service.Machine, log, spans io.Writer) error {
		all := keys
		if spans != nil {
			all = append(slices.Clip(keys), "telemetry.tracesExporter=stdout", "telemetry.sampleRatio=0.1",
				"telemetry.maxTracesPerSecond=5")
		}
		cfg, _, err := service.Load(spec, m.FS, "", all...)
		if err != nil {
			return err
		}
		c := common(cfg)
		c.Telemetry.LogWriter, c.Telemetry.SpanWriter = log, spans
		t, err := telemetry.Open(ctx, "tandem-"+spec.Name, version, c.Telemetry)
		if err != nil {
			return err
		}
		env := &service.Env{Telemetry: t, Name: spec.Name, Version: version, Budget: c.ShutdownTimeout, Machine: m}
		return service.Serve(ctx, env, func(ctx context.Context) ([]service.Actor, error) {
			return spec.Build(ctx, cfg, env)
		})
	}
}

func (w *World) brokerWith(keys ...string) program {
	return programOf(broker.Spec(version), func(c *broker.Config) service.Common {
		w.hastenExpiry(&c.Storage.Archive)
		return c.Common
	}, keys...)
}

func (w *World) storageWith(keys ...string) program {
	return programOf(storage.Spec(version), func(c *storage.Config) service.Common {
		w.hastenExpiry(&c.Archive)
		return c.Common
	}, keys...)
}

func (w *World) hastenExpiry(c *storage.Archive) {
	if w.Expiry {
		c.Hour = ExpiryHour
	}
}

// broker leaves to the program what follows from `nodes`.
func (w *World) broker(g *Group, place int) program {
	m := g.Replicas()[place]
	keys := []string{
		key("nodes", list(g.Nodes, StoragePort)), key("node", place), key("brokerName", g.Name),
		key("storePathRootDir", Folder), key("configsync.liteExpiryMinute", LiteExpiryMinute),
	}
	if g.Witness != nil {
		keys = append(keys, key("witness", g.Witness.Address(StoragePort)))
	}
	keys = slices.Concat(keys, w.rightsKeys("home"), w.archiveKeys(m), w.standbyKeys(g, m, StoragePort))
	keys = slices.Concat(keys, prefixed("storage.", w.storageKeys(m)), prefixed("proxy.", w.proxyKeys(m)))
	return w.brokerWith(keys...)
}

// rightsKeys name the cluster key, and switch ACLs on if the cluster has them. The further keys then get the addresses
// of the accounts' home, which is the first broker group.
func (w *World) rightsKeys(further ...string) []string {
	if !w.Rights {
		return []string{key("rights.keyFile", keyFile)}
	}
	keys := []string{"mode=enforce", key("keyFile", keyFile), "allowPlainText=true"}
	for _, name := range further {
		keys = append(keys, key(name, list(w.Groups[0].Replicas(), ConfigSyncPort)))
	}
	return prefixed("rights.", keys)
}

func (w *World) archiveKeys(m *Machine) []string {
	if !w.Archive || m.omitsArchive() {
		return nil
	}
	return []string{
		key("archive.url", w.Bucket.url()), key("archive.keep", KeepHours), key("archive.restoreWindow", WindowHours),
	}
}

// storageKeys are the storage's keys in both forms. Files are small, so that a run has many of them.
func (w *World) storageKeys(m *Machine) []string {
	keys := []string{
		key("mappedFileSizeCommitLog", w.FileSize()), "mappedFileSizeConsumeQueue=4000", "mappedFileSizeTimerLog=16KiB",
		"maxMessageSize=16KiB", "dedupMemory=1MiB",
	}
	if w.Layout.Required == 0 { // The other layouts rely on the default role and the default ha.required.
		keys = append(keys, "ha.masterRole=ASYNC_MASTER")
	}
	if w.Named { // The storage would look its name up on the real machine.
		keys = append(keys, key("brokerIP1", m.IP()))
	}
	if w.Quota {
		keys = append(keys, "haFlowControlEnable=true", key("maxHaTransferByteInSecond", LogFileSize),
			key("haSlaveFallbehindMax", LogFileSize))
	}
	if w.AgeLimit {
		keys = append(keys, key("fileReservedTime", MaxLogAge.Hours()))
	}
	keys = append(keys, w.retentionKeys()...)
	if w.LargeMessages {
		keys = append(keys, "mappedFileSizeCommitLog=16MiB", "maxMessageSize=4MiB")
	}
	if w.Overload {
		keys = append(keys, "maxMessageSize=512KiB", "mappedFileSizeConsumeQueue=40000")
	}
	if w.Crowd {
		keys = append(keys, "maxMessageSize=4MiB", "mappedFileSizeConsumeQueue=40000")
	}
	if w.BoundsUnflushed {
		keys = append(keys, "maxUnflushedTime=1s")
	}
	if w.AsyncFlush {
		keys = append(keys, "flushDiskType=ASYNC_FLUSH")
	}
	return keys
}

func (w *World) retentionKeys() []string {
	switch w.Retention {
	case BySize:
		return []string{key("maxLogSize", MaxLogSize)}
	case ByAge:
		return []string{key("fileReservedTime", ShortAge)}
	case StrictlyByAge:
		return []string{key("fileReservedTime", ShortAge), "strictRetention=true"}
	default:
		return nil
	}
}

func (w *World) storage(g *Group, place int) program {
	m, id := g.Replicas()[place], g.idOf(place)
	keys := append(w.storageKeys(m),
		key("brokerName", g.Name), key("brokerId", id), key("storePathRootDir", Folder),
		key("listen", m.Address(StoragePort)), key("advertise", m.Address(StoragePort)),
		key("haListen", m.Address(replicationPort)), key("haAdvertise", m.Address(replicationPort)),
		key("ha.peers", list(g.Nodes, StoragePort)), key("ha.failover", w.Layout.Failover),
		key("configsync.address", m.Address(ConfigSyncPort)))
	if id > 0 {
		keys = append(keys, "brokerRole=SLAVE")
	}
	if g.Witness != nil {
		keys = append(keys, key("ha.witness", g.Witness.Address(StoragePort)))
	}
	keys = append(keys, prefixed("ha.", w.standbyKeys(g, m, StoragePort))...)
	return w.storageWith(slices.Concat(keys, w.rightsKeys(), w.archiveKeys(m))...)
}

func (w *World) configSync(g *Group, place int) program {
	m, id := g.Replicas()[place], g.idOf(place)
	keys := append(w.rightsKeys("home"),
		key("brokerName", g.Name), key("brokerId", id), key("storePathRootDir", Folder),
		key("listen", m.Address(ConfigSyncPort)), key("advertise", m.Address(ConfigSyncPort)),
		key("peers", list(g.Nodes, ConfigSyncPort)), key("storage.address", m.Address(StoragePort)),
		key("liteExpiryMinute", LiteExpiryMinute))
	keys = append(keys, w.standbyKeys(g, m, ConfigSyncPort)...)
	return programOf(configsync.Spec(version), func(c *configsync.Config) service.Common { return c.Common }, keys...)
}

func (w *World) witness() program {
	keys := []string{"brokerRole=WITNESS", fmt.Sprint("listen=:", StoragePort), key("storePathRootDir", Folder)}
	keys = append(keys, w.rightsKeys("source")...)
	if w.Form == Brokers {
		return w.brokerWith(prefixed("storage.", keys)...)
	}
	return w.storageWith(keys...)
}

func (w *World) proxy(m *Machine) program {
	return programOf(proxy.Spec(version), func(c *proxy.Config) service.Common { return c.Common },
		slices.Concat(w.proxyKeys(m), w.rightsKeys(), []string{fmt.Sprint("listen=:", ProxyPort)})...)
}

// proxyKeys name the broker groups that a machine's proxy knows.
func (w *World) proxyKeys(m *Machine) []string {
	groups := w.GroupsListedBy(m)
	var storages, configSyncs, classic []string
	for i, g := range groups {
		storages = append(storages, prefixed(g.Name+"/", Addresses(g.siteOf(m), StoragePort))...)
		configSyncs = append(configSyncs, prefixed(g.Name+"/", Addresses(g.siteOf(m), ConfigSyncPort))...)
		classic = append(classic, fmt.Sprint(g.Name, "/0.0.0.0:", firstClassicPort+i))
	}
	keys := []string{key("storages", strings.Join(storages, ",")), key("configsyncs", strings.Join(configSyncs, ","))}
	if w.LocalRoutes {
		keys = append(keys, "classic.routes=local")
	}
	if len(groups) > 1 {
		keys = append(keys, key("classic.listen", strings.Join(classic, ",")))
	}
	return keys
}

// Addresses returns the addresses of machines with a port.
func Addresses(machines []*Machine, port uint16) (all []string) {
	for _, m := range machines {
		all = append(all, m.Address(port))
	}
	return all
}

func list(machines []*Machine, port uint16) string {
	return strings.Join(Addresses(machines, port), ",")
}

func key(name string, value any) string { return fmt.Sprint(name, "=", value) }

func prefixed(prefix string, texts []string) (all []string) {
	for _, text := range texts {
		all = append(all, prefix+text)
	}
	return all
}
