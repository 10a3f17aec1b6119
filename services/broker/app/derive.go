package app

import (
	"cmp"
	"strings"

	"github.com/tandemlog/tandem/pkg/service"
)

// How far the other ports of a node lie from that of its storage, as with the defaults of the services.
const (
	storagePort     = 10911
	toReplication   = 10912 - storagePort
	toDebug         = 10913 - storagePort
	toConfigSync    = 10921 - storagePort
	toProxy         = 8081 - storagePort
	failoverMinimum = 3 // nodes
)

// derive sets the keys of the three services that the user has left out.
func (c *Config) derive(d service.Deriver, m machine) error {
	for _, key := range []string{"brokerClusterName", "brokerName", "storePathRootDir"} {
		d.Inherit(key, "storage."+key)
		d.Inherit("storage."+key, "configsync."+key)
	}
	d.Inherit("fileReservedTime", "storage.fileReservedTime")
	d.Inherit("storage.maxMessageSize", "proxy.maxMessageSize")
	for _, key := range []string{"certFile", "keyFile", "caFile"} {
		d.Inherit("storage.tls."+key, "configsync.tls."+key, "proxy.brokerTls."+key)
	}
	d.Inherit("storage.tls.requireClientCert", "configsync.tls.requireClientCert")
	nodes, self, err := c.group(d, m)
	if err != nil {
		return err
	}
	c.deriveAddresses(d, nodes[self])
	c.deriveRoles(d, nodes, self)
	c.deriveRoutes(d, nodes)
	return nil
}

// group returns the nodes, and the place of this one. A single node is where its storage is.
func (c *Config) group(d service.Deriver, m machine) (nodes []node, self int, err error) {
	if len(c.Nodes) == 0 {
		only, err := parseNode("storage.listen", c.Storage.Listen)
		if d.IsSet("storage.advertise") {
			only, err = parseNode("storage.advertise", c.Storage.Advertise)
		}
		if only.everywhere() {
			only.host, only.listenOn = "127.0.0.1", only.host
		}
		nodes = []node{only}
		if err != nil || c.Node == "" {
			return nodes, 0, err
		}
	} else if nodes, err = parseNodes(c.Nodes, derivedPorts(d)); err != nil {
		return nil, 0, err
	}
	self, err = findSelf(nodes, c.Node, m)
	return nodes, self, err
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
	d.Default("telemetry.debugListen", node{host: "127.0.0.1", port: self.port}.address(toDebug), "nodes")
	d.Default("storage.advertise", self.address(0), "nodes")
	d.Default("storage.haAdvertise", self.reaching(c.Storage.HAListen), "nodes")
	d.Default("configsync.advertise", self.reaching(c.ConfigSync.Listen), "nodes")
	d.Inherit("storage.advertise", "configsync.storage.address")
	d.Inherit("configsync.advertise", "storage.configsync.address")
	c.endpoint = self.reaching(c.Proxy.Listen)
}

func (c *Config) deriveRoles(d service.Deriver, nodes []node, self int) {
	const asyncMaster, syncMaster, slave = "ASYNC_MASTER", "SYNC_MASTER", "SLAVE"
	d.Default("storage.brokerId", self, "nodes")
	d.Inherit("storage.brokerId", "configsync.brokerId")
	if len(nodes) == 1 {
		return
	}
	d.Default("storage.ha.peers", addresses(nodes, "", 0), "nodes")
	d.Default("configsync.peers", addresses(nodes, "", toConfigSync), "nodes")
	if !strings.EqualFold(c.Storage.BrokerRole, slave) {
		d.Inherit("storage.brokerRole", "storage.ha.masterRole")
	}
	if len(nodes) >= failoverMinimum {
		d.Default("storage.ha.masterRole", syncMaster, "nodes")
		waits := strings.EqualFold(c.Storage.HA.MasterRole, syncMaster)
		d.Default("storage.ha.failover", waits && c.Storage.Master.Address == "", "nodes")
	}
	d.Default("storage.ha.masterRole", asyncMaster, "nodes")
	if self > 0 || c.Storage.Master.Address != "" {
		d.Default("storage.brokerRole", slave, "nodes")
	}
	d.Inherit("storage.ha.masterRole", "storage.brokerRole")
}

// deriveRoutes points the proxy at this group, or at the config sync nodes of the storages that the user has listed.
func (c *Config) deriveRoutes(d service.Deriver, nodes []node) {
	if c.Storage.TLS.CertFile != "" {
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
