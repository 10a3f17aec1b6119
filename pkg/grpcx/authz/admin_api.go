package authz

import (
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/pkg/rights"
)

// ofAdminAPI reports whether a proxy carries a method out at the nodes on its caller's behalf.
func ofAdminAPI(method string) bool { return strings.HasPrefix(method, "/tandem.admin.") }

// nodeClusters returns the names that "Cluster" stands for in a method, or nil if it stands for Options.Cluster.
func (g *Guard) nodeClusters(method string) []string {
	if g.o.NodeClusters == nil || g.o.Cluster != "" && !ofAdminAPI(method) {
		return nil
	}
	return g.o.NodeClusters()
}

// ClusterResource returns the resource of requests about the server's cluster.
func (g *Guard) ClusterResource() rights.Resource {
	if names := g.nodeClusters(""); len(names) > 0 {
		return rights.Cluster(names[0])
	}
	return rights.Cluster(g.o.Cluster)
}

// decideOnCluster allows an action only if it is allowed under each name of the cluster.
func (c *Caller) decideOnCluster(id *rights.Identity, anyOf rights.Action) (d rights.Decision) {
	names := c.g.nodeClusters(c.method)
	if len(names) == 0 {
		return id.Decide(c.from.Addr(), anyOf, rights.Cluster(c.g.o.Cluster))
	}
	for _, name := range names {
		if d = id.Decide(c.from.Addr(), anyOf, rights.Cluster(name)); !d.Allowed {
			break
		}
	}
	return d
}

// targetFields are the texts that say what a request of the admin API acts on. None of them holds a secret.
var targetFields = []string{"broker", "address", "name", "account.name", "group", "topic"}

// targetOf describes a request of the admin API for the audit log, such as "broker=broker-a force=true".
func targetOf(request proto.Message) string {
	var parts []string
	m := request.ProtoReflect()
	for _, field := range targetFields {
		if path, err := pathTo(field, m.Descriptor()); err == nil {
			_ = eachName(m, path, func(name string) error {
				if name != "" {
					parts = append(parts, fmt.Sprintf("%s=%s", field, clip(name)))
				}
				return nil
			})
		}
	}
	for i, fields := 0, m.Descriptor().Fields(); i < fields.Len(); i++ {
		if f := fields.Get(i); m.Has(f) {
			switch value := m.Get(f).Interface().(type) {
			case bool, int32, int64:
				parts = append(parts, fmt.Sprintf("%s=%v", f.Name(), value))
			}
		}
	}
	return strings.Join(parts, " ")
}
