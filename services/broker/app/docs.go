package app

import (
	"maps"
	"regexp"
	"strings"

	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	configsync "github.com/tandemlog/tandem/services/configsync/app"
	proxy "github.com/tandemlog/tandem/services/proxy/app"
	storage "github.com/tandemlog/tandem/services/storage/app"
)

// ownDocs describe the keys at the top of the file. Run `make reference` after a change.
var ownDocs = authz.WithDocs(map[string]string{
	"brokerClusterName": "The name of the cluster. It is the same in all broker groups that belong together.",
	"brokerName":        "The name of the broker group. It is the same on all nodes of the broker group.",
	"nodes": "All nodes of the broker group, as host or host:port, in the same order on every node. The port is " +
		"10911 unless you name one. The first node is the first master, and three or more nodes fail over " +
		"automatically. If the list is empty, the broker runs as a single node.",
	"node": "Says which of the nodes this process is, by its `entry` or by its position, counted from 0. If it is " +
		"empty, the broker looks for its machine's host name or addresses in the list.",
	"witness": "The witness of a pair, as host or host:port. With a witness, two nodes fail over automatically. " +
		"The witness is a node of another broker group of the cluster, or a broker whose `storage.brokerRole` is " +
		"WITNESS.",
	"standby": "The broker group's standby at another site, as a list with one host or host:port. Set it on the " +
		"nodes and on the standby, and leave the standby out of `nodes`.",
	"drill": "Starts the standby for a drill: it has no contact with its broker group, only reads the archive, and " +
		"its proxy serves no other node. Afterwards its data directory must be emptied.",
	"storePathRootDir": "The data directory, which holds messages, topics, consumer groups and offsets.",
	"fileReservedTime": "How long messages are kept, such as 72h or 3d. Older messages are deleted once the " +
		"consumer groups have read them. With 0, messages are not deleted by age.",
	"shutdownTimeout": "How long the broker may take to stop. Unless you set it, it is raised to 10s more than " +
		"proxy.classic.drainTimeout, which makes 45s. Apart from that wait for clients, the proxy, the storage and " +
		"config sync each get one third of this time.",
})

// addedDocs continue the descriptions of keys whose default in a broker depends on conditions.
var addedDocs = map[string]string{
	"fileReservedTime":       "It sets `storage.fileReservedTime`, which must be equal on all nodes.",
	"storage.brokerRole":     "Unless you set it, the first of `nodes` starts as the master, and the others as slaves.",
	"storage.ha.standby":     "Unless you set it, the broker derives it from `standby`.",
	"configsync.standby":     "Unless you set it, the broker derives it from `standby`.",
	"storage.ha.witness":     "Unless you set it, the broker derives it from `witness`.",
	"proxy.brokerTls.enable": "Unless you set it, it is true if the storage calls other nodes with TLS.",
	"proxy.autoCreateTopicEnable": "Unless you set it, it follows `storage.autoCreateTopicEnable` in a single " +
		"node or with a broker.conf, and is otherwise false.",
	"proxy.classic.allowAdmin": "Unless you set it, it is true only if `proxy.listen` is a loopback address, " +
		"`proxy.classic.listen` is empty, and the broker demands no cluster key and no client certificates.",
}

var quotedKey = regexp.MustCompile("`[\\w.]+`")

// docs describes all keys. Where a service's description names another key, it gets that key's name in a broker's file.
func docs() map[string]string {
	all := maps.Clone(ownDocs)
	for key, doc := range storage.Spec("").Docs {
		if strings.HasPrefix(key, "archive.") {
			all[key] = doc
		}
	}
	top := maps.Clone(all)
	for section, keys := range map[string]map[string]string{
		"storage": storage.Spec("").Docs, "configsync": configsync.Spec("").Docs, "proxy": proxy.Spec("").Docs,
	} {
		rename := func(quoted string) string {
			if key := strings.Trim(quoted, "`"); keys[key] != "" && top[key] == "" {
				return "`" + section + "." + key + "`"
			}
			return quoted
		}
		for key, doc := range keys {
			all[section+"."+key] = quotedKey.ReplaceAllStringFunc(doc, rename)
		}
	}
	delete(all, "proxy.shutdownTimeout") // A broker has only its own.
	for key, doc := range addedDocs {
		all[key] += " " + doc
	}
	return all
}
