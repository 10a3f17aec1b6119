package app

import (
	"cmp"
	"log/slog"
	"net"
	"strings"

	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/service"
)

// How far the other ports of a node lie from its storage's port, as with the defaults of the services.
const (
	storagePort     = 10911
	toReplication   = 10912 - storagePort
	toDebug         = 10913 - storagePort
	toConfigSync    = 10921 - storagePort
	toProxy         = 8081 - storagePort
	failoverMinimum = 3 // nodes
)

// Roles as RocketMQ writes them.
const asyncMaster, syncMaster, slave = "ASYNC_MASTER", "SYNC_MASTER", "SLAVE"

// derive sets the keys of the three services that the user has left out.
func (c *Config) derive(d service.Deriver, m machine) error {
	if strings.EqualFold(c.Storage.BrokerRole, witnessRole) {
		return c.deriveWitnessOnly(d)
	}
	lines, isConf := d.Properties()
	conf := newBrokerConf(c, d, lines)
	if isConf {
		if err := conf.translate(m); err != nil {
			return err
		}
	}
	nodes, self, err := c.group(d, m)
	if err != nil {
		return err
	}
	if isConf {
		if err := conf.translatePlace(nodes[self], self); err != nil {
			return err
		}
		conf.translateOuterAddress(nodes, self, m)
		conf.report()
	}
	if err := c.deriveWitness(d, nodes[:len(nodes)-len(c.Standby)]); err != nil {
		return err
	}
	c.deriveShared(d)
	deriveRights(d)
	c.deriveAddresses(d, c.listening(d, nodes[self]))
	if nodes, self, err = c.deriveSites(d, nodes, self); err != nil {
		return err
	}
	c.deriveRoles(d, nodes, self)
	conf.reportLostFailover()
	c.deriveRoutes(d, nodes)
	c.Proxy.DeriveStop(d, "proxy.", defaultShutdown)
	return nil
}

// deriveShared hands on the values that several services need.
func (c *Config) deriveShared(d service.Deriver) {
	for _, key := range []string{"brokerClusterName", "brokerName", "storePathRootDir"} {
		d.Inherit(key, "storage."+key)
		d.Inherit("storage."+key, "configsync."+key)
	}
	d.Inherit("storage.enableLmq", "configsync.enableLmq")
	d.Inherit("storage.brokerClusterName", "proxy.classic.clusterName")
	d.Inherit("fileReservedTime", "storage.fileReservedTime")
	for _, key := range []string{"url", "credentialsFile", "interval", "keep", "restoreWindow", "backlogRate"} {
		d.Inherit("archive."+key, "storage.archive."+key)
	}
	for _, key := range []string{"maxMessageSize", "defaultTopicQueueNums"} {
		d.Inherit("storage."+key, "proxy."+key)
	}
	if len(c.Nodes) == 0 { // so that a first program runs without an administrator
		d.Default("proxy.autoCreateTopicEnable", c.Storage.AutoCreateTopicEnable, "storage.autoCreateTopicEnable")
	}
	for _, key := range []string{"certFile", "keyFile", "caFile"} {
		d.Inherit("storage.tls."+key, "configsync.tls."+key)
		if c.callsByTLS() {
			d.Inherit("storage.tls."+key, "proxy.brokerTls."+key)
		}
	}
	d.Inherit("storage.tls.mode", "configsync.tls.mode")
	d.Inherit("storage.tls.requireClientCert", "configsync.tls.requireClientCert")
}

// callsByTLS is false while other nodes may have no certificate yet.
func (c *Config) callsByTLS() bool { return !strings.EqualFold(c.Storage.TLS.Mode, grpcx.TLSAccept) }

// group returns the nodes and the standby, and the place of this one. A single node is where its storage is.
func (c *Config) group(d service.Deriver, m machine) (nodes []node, self int, err error) {
	if len(c.Nodes) > 0 {
		nodes, err = parseNodes(c.Nodes, derivedPorts(d))
	} else {
		nodes, err = c.single(d)
	}
	if err == nil {
		nodes, err = c.withStandby(nodes, derivedPorts(d))
	}
	if err != nil || len(c.Nodes) == 0 && c.Node == "" {
		return nodes, 0, err
	}
	self, err = findSelf(nodes, c.Node, m)
	return nodes, self, c.offerWitnessRole(err, m)
}

func (c *Config) single(d service.Deriver) ([]node, error) {
	key, addr := "storage.listen", c.Storage.Listen
	if d.IsSet("storage.advertise") {
		key, addr = "storage.advertise", c.Storage.Advertise
	}
	only, err := parseNode(key, addr)
	if only.everywhere() {
		only.host, only.listenOn = "127.0.0.1", only.host
	}
	return []node{only}, err
}

// listening returns self with all listeners on the interface that the user has chosen for the storage's.
func (c *Config) listening(d service.Deriver, self node) node {
	if host, _, err := net.SplitHostPort(c.Storage.Listen); err == nil && d.IsSet("storage.listen") {
		self.listenOn = host
	}
	return self
}

func derivedPorts(d service.Deriver) []int {
	if d.IsSet("storage.haListen") { // the user lays them out
		return []int{0}
	}
	return []int{0, toReplication, toDebug, toConfigSync, toProxy}
}

func (c *Config) deriveAddresses(d service.Deriver, self node) {
	d.Default("storage.listen", self.listen(0), "nodes")
	d.Default("storage.haListen", self.listen(toReplication), "nodes")
	d.Default("configsync.listen", self.listen(toConfigSync), "nodes")
	d.Default("proxy.listen", self.listen(toProxy), "nodes")
	d.Default("telemetry.debugListen", self.debugAddress(), "nodes")
	d.Default("storage.advertise", self.address(0), "nodes")
	d.Default("storage.haAdvertise", self.reaching(c.Storage.HAListen), "nodes")
	d.Default("configsync.advertise", c.configSyncAddress(d, self), "nodes")
	d.Inherit("storage.advertise", "configsync.storage.address")
	d.Inherit("configsync.advertise", "storage.configsync.address")
	if remoting := c.ConfigSync.Remoting.Listen; remoting != "" {
		d.Default("configsync.remoting.brokerAddr", self.reaching(remoting), "nodes")
		d.Inherit("storage.haAdvertise", "configsync.remoting.haServerAddr")
	}
	c.self = self
	// Without a key, whoever reaches a loopback port may also administer config sync, so mqadmin gains no right there.
	host, _, _ := net.SplitHostPort(c.Proxy.Listen) // the proxy names a wrong one
	keyless := c.Proxy.Rights.KeyFile == "" || strings.EqualFold(c.Proxy.Rights.Mode, authz.Off)
	if keyless && isLoopback(host) && len(c.Proxy.Classic.Listen) == 0 && !c.Storage.TLS.RequireClientCert {
		d.Default("proxy.classic.allowAdmin", true, "proxy.listen")
	}
}

// configSyncAddress is how others reach the config sync node. Peers that follow from nodes know it by the name in that
// list, also where it listens only on the interface of the storage.
func (c *Config) configSyncAddress(d service.Deriver, self node) string {
	if len(c.Nodes)+len(c.Standby) > 1 && !d.IsSet("configsync.peers") {
		if host, port, err := net.SplitHostPort(c.ConfigSync.Listen); err == nil && host == self.listenOn {
			return net.JoinHostPort(self.host, port)
		}
	}
	return self.reaching(c.ConfigSync.Listen)
}

func (c *Config) deriveRoles(d service.Deriver, nodes []node, self int) {
	idFromPlace := !d.IsSet("storage.brokerId")
	c.Storage.NoteChosenID(!idFromPlace)
	d.Default("storage.brokerId", self, "nodes")
	d.Inherit("storage.brokerId", "configsync.brokerId")
	if len(nodes) == 1 {
		return
	}
	d.Default("storage.ha.peers", addresses(nodes, "", 0), "nodes")
	d.Default("configsync.peers", addresses(nodes, "", toConfigSync), "nodes")
	if role := strings.ToUpper(c.Storage.BrokerRole); role == syncMaster || role == asyncMaster {
		d.Inherit("storage.brokerRole", "storage.ha.masterRole")
		if self > 0 && idFromPlace { // all nodes have this file, and only the first may begin as master
			d.Set("storage.brokerRole", slave, "from nodes")
		}
	}
	if c.hasWitness() {
		d.Default("storage.ha.failover", true, "witness")
	} else if len(nodes) >= failoverMinimum {
		c.deriveFailover(d, len(nodes))
	}
	if self > 0 || c.Storage.Master.Address != "" {
		d.Default("storage.brokerRole", slave, "nodes")
	}
}

// deriveFailover turns failover on unless another key rules it out.
func (c *Config) deriveFailover(d service.Deriver, nodes int) {
	var obstacle string
	switch s := &c.Storage; {
	case d.IsSet("storage.ha.failover"):
		return
	case s.Master.Address != "":
		obstacle = "storage.master.address names the master"
	case strings.EqualFold(s.HA.MasterRole, asyncMaster):
		obstacle = "the master is no " + syncMaster
	case 2*s.HA.Required >= nodes:
		obstacle = "storage.ha.required is not below half of the nodes"
	}
	d.Default("storage.ha.failover", obstacle == "", "nodes")
	if obstacle != "" {
		d.Note(slog.LevelInfo, "the group does not fail over by itself, as %s", obstacle)
	}
}

// deriveRoutes points the proxy at this group, or at the config sync nodes of the storages that the user has listed.
func (c *Config) deriveRoutes(d service.Deriver, nodes []node) {
	if c.Storage.TLS.CertFile != "" && c.callsByTLS() {
		d.Default("proxy.brokerTls.enable", true, "storage.tls")
	}
	if !d.IsSet("proxy.storages") {
		name := c.Storage.BrokerName + "/"
		d.Default("proxy.storages", addresses(nodes, name, 0), "nodes")
		var tables []string
		for _, peer := range c.ConfigSync.Peers {
			tables = append(tables, name+peer)
		}
		d.Default("proxy.configsyncs", cmp.Or(strings.Join(tables, ","), name+c.ConfigSync.Advertise), "nodes")
		return
	}
	var tables []string
	for _, entry := range c.Proxy.Storages {
		group := entry[:strings.Index(entry, "/")+1]
		if n, err := parseNode("", entry[len(group):]); err == nil { // else the proxy names the entry
			tables = append(tables, group+n.address(toConfigSync))
		}
	}
	d.Default("proxy.configsyncs", tables, "proxy.storages")
}

func addresses(nodes []node, prefix string, shift int) (all []string) {
	for _, n := range nodes {
		all = append(all, prefix+n.address(shift))
	}
	return all
}
