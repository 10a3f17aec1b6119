package app

import (
	"net"
	"os"
	"path/filepath"
	"testing"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit/release"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// TestReleasedNames: commands, flags, keys, variables and exit codes of the manual are there.
func TestReleasedNames(t *testing.T) { release.KeepService(t, "configsync", childVar, defaultConfig()) }

// TestReleasedMetrics: so are the metrics, of a pair with a slave and a name server of RocketMQ's, and of a node that follows a
// broker. They say to which group they belong.
func TestReleasedMetrics(t *testing.T) {
	t.Parallel()
	java := newFakeJava(t)
	java.fill(entry.Version{Counter: 1}, 3)
	g, storages := withStorages(t, 2, func(c *Config) {
		c.Remoting.Listen, c.Remoting.HAServerAddr, c.Remoting.NameServers = servicetest.FreeAddr(t), "127.0.0.1:10912", []string{java.addr}
	})
	promote(storages, 0, 1)
	g = append(g, slaveOf(t, java))
	refused := func(st *configsyncv1.StatusResponse) bool { return len(st.GetKinds()[0].GetRefused()) > 0 }
	g[1].start().await("a refusal by the master, which does not run", refused)
	g[0].start().awaitOpen()
	g[0].create("TopicA")
	g[0].createGroups("GroupA")
	g[0].commit(topicA, groupA, 0)
	same(t, g[:2]...)
	g[2].start().rounds("the broker's tables", entries(3))
	java.set(func() { java.tables[entry.Topics] = "{" })
	g[2].rounds("a refusal of a broken one", refused)
	at := g[0].cfg.Remoting.Listen
	if _, _, err := g[0].call(at).Call(t.Context(), 21, nil, nil); err != nil {
		t.Error(err)
	}
	release.Disturb(t, at)
	var debug []net.Addr
	for _, n := range g {
		debug = append(debug, n.app.env.DebugAddr())
	}
	release.KeepMetrics(t, "configsync", debug...)
	servicetest.BelongsTo(t, debug[0], `tandem_cluster="DefaultCluster"`, `tandem_broker="broker-a"`, `tandem_node="0"`)
}

// TestReleasedFolders: the tables that a master and a slave wrote are read as they were, and a master goes on with them.
func TestReleasedFolders(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	release.Each(t, 1, openReleasedFolders)
}

func openReleasedFolders(t *testing.T, r release.Release) {
	dir := r.Folders(t, "storage")
	for _, name := range []string{"slave", "master"} {
		n := group(t, 1)[1] // the other one does not run
		n.cfg.StorePathRootDir = filepath.Join(dir, name)
		n.start()
		for file, text := range n.export() {
			want, err := os.ReadFile(filepath.Join("testdata", r.Name(), file))
			if err != nil || text != string(want) {
				t.Errorf("%s of the %s, %v:\n            got %s\nthe release had %s", file, name, err, text, want)
			}
		}
		n.halt()
		n.cfg.BrokerRole, n.cfg.Epoch = asyncMaster, 6
		n.start().awaitOpen()
		if got := n.offset("orders", "billing"); got != 1 {
			t.Errorf("the offset is %d", got)
		}
		n.create("one-more")
	}
}
