package app

import (
	"cmp"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
)

func TestAProxyTakesTheClusterNameOfItsNodes(t *testing.T) {
	t.Parallel()
	nodes := startEnforcingPair(t) // Its cluster is called prod.
	for _, configured := range []string{"", "shown"} {
		r := newRigAt(t, func() (*cluster.Cluster, error) { return nodes, nil }, "NORMAL", func(c *Config) {
			c.Rights, c.Classic.ClusterName = authz.Section{Mode: authz.Enforce, KeyFile: nodes.KeyFile()}, configured
		})
		name := cmp.Or(configured, "prod")
		user := r.may("Get Cluster:"+name, "Pub Topic:"+name+"_REPLY_TOPIC", "Pub,Sub Topic:$", "Sub Group:$")
		c, topic := user.classic(), r.name.GetName()
		c.says(c.call(0, 106, nil, ""), `"clusterAddrTable":{"`+name+`":`)
		c.says(c.call(0, 105, fields{"topic": topic}, ""), `"cluster":"`+name+`"`)
		c.says(c.call(0, 105, fields{"topic": name + "_REPLY_TOPIC"}, ""), `"queueDatas"`)
		c.says(c.call(0, 224, fields{"cluster": name}, ""), `"`+topic+`"`)
		c.says(c.call(0, 26, nil, ""), "brokerClusterName="+name)
		c.put("a request")
		pulled := c.records(c.join("TAG", "*").call(0, 11, pullFields(0, long), ""))
		if got := property(pulled[0], "CLUSTER"); got != name { // A client derives the reply topic from it.
			t.Errorf("a message names the cluster %q, want %q", got, name)
		}
		replied := c.begin(325, c.sendFields("REPLY_TO_CLIENT=gone"), "a reply")()
		if replied.Code == 16 {
			t.Errorf("the right on the reply topic of %s allows no reply: %s", name, replied.Remark)
		}
		other := r.may("All Cluster:DefaultCluster", "Pub Topic:DefaultCluster_REPLY_TOPIC").classic()
		other.call(16, 26, nil, "")
		other.call(16, 324, nil, "")
	}
}
