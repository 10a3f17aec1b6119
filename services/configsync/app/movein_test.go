package app

import (
	"bytes"
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/fieldmaskpb"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/registry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/jsonfile"
)

// inherits writes files into config/ of a node that has not started, as a RocketMQ broker has left them.
func (n *node) inherits(files map[string]string) *node {
	n.t.Helper()
	for name, text := range files {
		name = filepath.Join(n.cfg.StorePathRootDir, configDir, name)
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			n.t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			n.t.Fatal(err)
		}
	}
	return n
}

// awaitForbidden waits until the group g may not read exactly these topics, and returns its etag.
func (n *node) awaitForbidden(want ...string) (etag uint64) {
	n.t.Helper()
	until(n.t, "forbidden: "+strings.Join(want, ","), func(ctx context.Context) (bool, string) {
		resp, err := n.groups().GetSubscriptionGroup(ctx, &configsyncv1.GetSubscriptionGroupRequest{Name: "g"})
		etag = resp.GetGroup().GetEtag()
		return err == nil && slices.Equal(resp.GetGroup().GetForbiddenTopics(), want), resp.String()
	})
	return etag
}

const barredGroup = `{"dataVersion":{"counter":2,"timestamp":5},"forbiddenTable":{"g":{"t":4,"w":2}},` +
	`"subscriptionGroupTable":{"g":{"groupName":"g"}}}`

func TestTheTablesOfARocketMQSlaveYieldToThoseOfItsMaster(t *testing.T) {
	for name, slaveFirst := range map[string]bool{"the slave starts first": true, "the master starts first": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			nodes := group(t, 1, func(c *Config) { c.StartWait /= 20 })
			master := nodes[0].inherits(map[string]string{
				"subscriptionGroup.json": barredGroup, "lmqConsumerOffset.json": `{"offsetTable":{"reset@g":{0:10}}}`,
			})
			slave := nodes[1].inherits(map[string]string{
				"subscriptionGroup.json": `{"dataVersion":{"counter":22,"timestamp":9},"subscriptionGroupTable":{"g":{}}}`,
				"lmqConsumerOffset.json": `{"offsetTable":{"reset@g":{0:50},"deleted@g":{0:100}}}`,
			})
			if slaveFirst {
				slave.start()
				master.start().awaitOpen()
			} else {
				master.start().awaitOpen()
				slave.start()
			}
			same(t, nodes...)
			for _, n := range nodes {
				n.awaitForbidden("t")
				if reset, deleted := n.offset("reset", "g"), n.offset("deleted", "g"); reset != 10 || deleted != -1 {
					t.Errorf("node %d has the offsets %d and %d", n.cfg.BrokerID, reset, deleted)
				}
			}
		})
	}
}

func TestTheTablesOfARocketMQSlaveCountWithoutThoseOfItsMaster(t *testing.T) {
	t.Parallel()
	nodes := group(t, 1)
	nodes[1].inherits(map[string]string{"consumerOffset.json": `{"offsetTable":{"t@g":{0:50}}}`}).start()
	nodes[0].start().awaitOpen().awaitOffset("t", "g", 50)
}

func TestForbiddenTopicsAreChangedReplicatedAndKept(t *testing.T) {
	t.Parallel()
	nodes := group(t, 1)
	slave := nodes[1].start()
	master := nodes[0].inherits(map[string]string{"subscriptionGroup.json": barredGroup}).start().awaitOpen()
	update := func(etag uint64, path string, topics ...string) error {
		_, err := master.groups().UpdateSubscriptionGroup(t.Context(), &configsyncv1.UpdateSubscriptionGroupRequest{
			Group:      &configsyncv1.SubscriptionGroup{Name: "g", ForbiddenTopics: topics, RetryMaxTimes: new(int32(16))},
			UpdateMask: &fieldmaskpb.FieldMask{Paths: []string{path}}, IfEtag: etag,
		})
		return grpcx.FromStatus(err)
	}
	is := func(err error, reason string) {
		t.Helper()
		if e := errdefs.As(err); (err == nil) != (reason == "") || e != nil && e.Reason != reason {
			t.Fatalf("got %v, want %q", err, reason)
		}
	}
	is(update(0, "retry_max_times"), "")
	before := slave.awaitForbidden("t")
	is(update(before, "forbidden_topics", "u", "t", "u"), "")
	slave.awaitForbidden("t", "u")
	is(update(before, "forbidden_topics"), registry.ErrPrecondition.Reason)
	is(update(0, "forbidden_topics", "a b"), entry.ErrName.Reason)
	is(update(0, "forbidden_topics", "u"), "")
	master.halt()
	master.start().awaitOpen().awaitForbidden("u")
	slave.awaitForbidden("u") // Its earlier list would pass for the imported one.

	imported, err := jsonfile.Decode(entry.Groups, []byte(barredGroup))
	is(err, "")
	_, err = master.app.registry.Import(t.Context(), imported, registry.ImportOptions{})
	is(err, "")
	slave.awaitForbidden("t", "u")
	if file := strings.Join(strings.Fields(slave.export()["subscriptionGroup.json"]), ""); !strings.Contains(file,
		`"forbiddenTable":{"g":{"t":4,"u":4}}`) {
		t.Errorf("RocketMQ would read %s", file)
	}
	_, err = master.groups().DeleteSubscriptionGroup(t.Context(), &configsyncv1.DeleteSubscriptionGroupRequest{Name: "g"})
	is(err, "")
	master.createGroups("g")
	slave.awaitForbidden()
}

func TestWhatConfigHasAndIsNotObeyedIsNamed(t *testing.T) {
	t.Parallel()
	n := newNode(t, 0, asyncMaster).inherits(map[string]string{
		"subscriptionGroup.json": barredGroup, "consumerFilter.json.bak": "{}", "timermetrics": "{}",
		"topicQueueMapping.json":      `{"topicQueueMappingInfoMap":{"static":{}}}`,
		"messageRequestMode.json.bak": `{"messageRequestModeMap":{"popped":{"g":{"mode":"POP"}},"pulled":{"g":{"mode":"PULL"}}}}`,
		"users/CURRENT":               "x", "users/MANIFEST-1": "x", "users/000004.log": "x",
		"acls/CURRENT": "x", "acls/MANIFEST-1": "x",
		"tieredStoreMetadata.json": "{}", "broker.properties": "a=b", "new.json": "{}",
	})
	var text, lines bytes.Buffer
	for out, args := range map[*bytes.Buffer][]string{&text: nil, &lines: {"-json"}} {
		if err := CheckCommand("configsync", "check").Run(t.Context(), n.cfg, args, out); err != nil {
			t.Fatal(err)
		}
	}
	n.start()
	for _, said := range []string{text.String(), lines.String(), n.log.Tail()} {
		for word, named := range map[string]bool{
			"has static topics": true, "popped": true, "config/users": true, "tiered store": true, "broker.properties": true,
			"new.json": true, "pulled": false, "config/acls": false, "consumerFilter": false, "timermetrics": false,
		} {
			if strings.Contains(said, word) != named {
				t.Errorf("%q is named: %v, in\n%s", word, !named, said)
			}
		}
	}
}
