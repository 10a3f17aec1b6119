package app

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/tandemlog/tandem/deploy/e2e/rig/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/pkg/testkit/testmark"
)

// newPair starts a proxy before a sync master and a slave of the test's own, which take puts without each other.
func newPair(t *testing.T, settings ...string) *rig {
	t.Helper()
	return newRigAt(t, func() (*cluster.Cluster, error) {
		c, err := cluster.NewLauncher(scratch, t.TempDir()).Start(t.Context(), 2,
			append(settings, "mappedFileSizeCommitLog=16MiB", "ha.refuseWithoutReplicas=false")...)
		t.Cleanup(func() { _ = c.Close() })
		return c, err
	}, "NORMAL")
}

// replicated waits until the slave shows all messages, and has this offset of the group.
func (r *rig) replicated(offset int64) {
	r.t.Helper()
	r.classic().call(0, 15, fields{"commitOffset": fmt.Sprint(offset)}, "") // a tool's commit is saved at once
	r.atSlave(r.name.GetName(), func(marks *client.NodeStatus, at int64) bool {
		return at == offset && marks.GetWatermarks().GetDispatchedOffset() >= r.end()
	})
}

func (r *rig) end() int64 { return r.broker.Status(r.ctx(), 0).GetWatermarks().GetWrittenOffset() }

// atSlave waits for the slave's status and its offset of a group in queue 0 to fit.
func (r *rig) atSlave(group string, fits func(*client.NodeStatus, int64) bool) {
	r.t.Helper()
	tables := r.tablesAt(1)
	r.must(r.broker.Await(r.ctx(), "the offset of "+group+" at the slave", func() bool {
		offsets, _ := tables.Offsets().Query(r.t.Context(), group, r.name.GetName())
		return len(offsets) > 0 && fits(r.broker.Status(r.t.Context(), 1), offsets[0].GetOffset())
	}))
}

func (r *rig) tablesAt(node int) *config.Client {
	o := r.broker.ConfigOptions(r.broker.SyncAddrs[node])
	o.Local = true
	tables, err := config.Dial(o)
	r.must(err)
	r.t.Cleanup(func() { tables.Close() })
	return tables
}

func (r *rig) promoteSlave() {
	r.t.Helper()
	slave, err := r.broker.Client.Admin(r.broker.Addrs[1])
	r.must(err)
	_, err = slave.Promote(r.ctx(), true)
	r.must(err)
}

func TestConsumersGoOnAtTheSlave(t *testing.T) {
	testmark.Heavy(t)
	t.Parallel()
	for name, stop := range map[string]func(...*faults.Process){
		"killed":  faults.Kill,
		"stopped": func(all ...*faults.Process) { _ = faults.Terminate(time.Minute, all...) }, // it resumes its epoch
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newPair(t)
			c, sharing := r.classic().joinAs(pushing), &request{Group: &v2.Resource{Name: "sharing"}, BatchSize: 1}
			sent := c.put("first")
			c.putAll(5)
			c.pulls(11, 0, 2)
			r.replicated(2)
			stop(r.broker.Nodes[0].Processes()...)

			cpp := r.classic()
			cpp.header.Language = frame.CPP
			if a := cpp.call(0, 14, nil, ""); a.Fields["offset"] != "-2" && a.Fields["offset"] != "2" {
				t.Errorf("the C++ client gets %v", a.Fields)
			}
			c.pulls(11, 2, 5)
			c.commit(4)
			c.expectOffset(4)
			c.call(1, 36, fields{"offset": offsetOf(sent), "delayLevel": "1"}, "")
			c.call(1, 41, nil, c.lockBody())
			if a := c.call(19, 11, pullFields(9, time.Millisecond), ""); a.Fields["nextBeginOffset"] != "9" {
				t.Errorf("beyond the slave's end: %v", a.Fields)
			}
			takeOne := func(want string) {
				var got received
				r.must(r.broker.Await(r.ctx(), "a message for the new group", func() bool {
					sharing.LongPollingTimeout = durationpb.New(time.Second)
					var err error
					got, err = r.receive(sharing)
					t.Logf("a receive for %q ends with %v, %v", want, got.GetStatus(), err)
					return len(got.messages) > 0
				}))
				r.expect(v2.Code_OK)(r.AckMessage(r.ctx(), &v2.AckMessageRequest{
					Group: sharing.GetGroup(), Topic: r.name,
					Entries: []*v2.AckMessageEntry{{ReceiptHandle: handleOf(got.messages[0])}},
				}))
				if body := string(got.messages[0].GetBody()); body != want {
					t.Fatalf("received %q, want %q", body, want)
				}
			}
			takeOne("first")
			takeOne("0")
			r.namesTheStandIn()

			c.nc.Close() // so that only the slave knows of its commit
			r.must(r.broker.Heal())
			_, err := r.broker.Ready(r.ctx())
			r.must(err)
			offsets, err := r.tablesAt(0).Offsets().Query(r.ctx(), r.name.GetName(), r.name.GetName())
			if err != nil || offsets[0].GetOffset() != 4 {
				t.Errorf("the master has the offsets %v, %v", offsets, err)
			}
			takeOne("1")
			r.classic().pulls(11, 5, 6)
		})
	}
}

// namesTheStandIn checks what an operator sees while the slave serves.
func (r *rig) namesTheStandIn() {
	r.t.Helper()
	seen, err := admin.Open(r.ctx(), r.broker.Addrs[1:], admin.Options{})
	r.must(err)
	defer seen.Close()
	d, err := seen.DescribeGroup(r.ctx(), r.name.GetName())
	r.must(err)
	if d.Lag != 2 || d.Findings[0].Code != admin.FindingStandIn {
		r.t.Errorf("lag %d, findings %v", d.Lag, d.Findings)
	}
	r.must(r.broker.Await(r.ctx(), "the stand-in in the status", func() bool {
		return strings.Contains(fmt.Sprint(seen.Status(r.t.Context()).Problems), "this slave has served consumers")
	}))
}

func TestARetryWithoutASlaveIsStoredOnceAndSurvivesAPromotion(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	c, slave := r.classic().joinAs(pushing), r.broker.Nodes[1]
	c.put("good")
	failing := c.put("failing")
	c.pulls(11, 0, 2)
	r.replicated(1)
	slave.Storage().Kill() // its config sync node goes on copying offsets
	_, err := r.broker.Master(r.ctx(), "no slave", func(s *client.NodeStatus) bool { return s.GetInSyncSlaves() == 0 })
	r.must(err)

	c.sendBack(fields{"offset": offsetOf(failing), "delayLevel": "-1"})
	c.call(0, 310, with(c.sendFields("RETRY_TOPIC="+r.name.GetName()), "b", c.retryTopic()), "by a send")
	other := &request{Group: &v2.Resource{Name: "sharing"}, BatchSize: 1}
	r.expect(v2.Code_OK)(r.ForwardMessageToDeadLetterQueue(r.ctx(), &v2.ForwardMessageToDeadLetterQueueRequest{
		Group: other.GetGroup(), Topic: r.name, ReceiptHandle: handleOf(r.take(1, other)[0]),
	}))
	r.classic().call(0, 15, fields{"commitOffset": "2"}, "")
	r.atSlave(r.name.GetName(), func(_ *client.NodeStatus, at int64) bool { return at == 2 })
	r.atSlave("sharing", func(_ *client.NodeStatus, at int64) bool { return at == 1 })

	faults.Kill(r.broker.Nodes[0].Processes()...)
	r.must(slave.Storage().Start())
	r.must(r.broker.Await(r.ctx(), "the slave", func() bool { return r.broker.Status(r.t.Context(), 1) != nil }))
	r.promoteSlave()
	c.isSent(21, 2, 1)
	other.LongPollingTimeout = durationpb.New(long)
	if m := r.take(1, other)[0]; string(m.GetBody()) != "good" {
		t.Errorf("the sharing group goes on with %q", m.GetBody())
	}
}

func TestNoClientSkipsWhatANewMasterPutsAtTruncatedOffsets(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	c, slave := r.classic().joinAs(pushing), r.broker.Nodes[1]
	all := r.classic()
	all.common["consumerGroup"] = "all"
	c.putAll(2)
	r.replicated(1)
	faults.Kill(slave.Processes()...)
	// A send that still waited for the slave could end with an unknown outcome, and would be stored twice if repeated.
	_, err := r.broker.Master(r.ctx(), "no slave", func(s *client.NodeStatus) bool { return s.GetInSyncSlaves() == 0 })
	r.must(err)
	for range 3 {
		c.call(11, 310, c.sendFields(), "lost")
	}
	c.eventually(30, nil, "", func(a reply) bool { return a.Fields["offset"] == "5" })
	c.pulls(11, 1, 5)
	all.pulls(11, 0, 5)

	faults.Kill(r.broker.Nodes[0].Processes()...)
	for _, p := range slave.Processes() {
		r.must(p.Start())
	}
	r.must(r.broker.Await(r.ctx(), "the slave", func() bool { return r.broker.Status(r.t.Context(), 1) != nil }))
	r.promoteSlave()
	for range 6 {
		c.eventually(310, c.sendFields(), "new", func(a reply) bool { return a.Code == 11 })
	}
	for _, member := range []*classicClient{c, r.classic()} { // connected, and away
		member.commit(5)
		member.isSent(21, 5, 1)
		member.expectOffset(1)
	}
	all.isSent(20, 5, 2)
	all.pulls(11, 2, 5)
}

func TestABacklogIsReadAtTheSlave(t *testing.T) {
	t.Parallel()
	const count = 60
	r := newPair(t, "slaveReadEnable=true", "accessMessageInMemoryMaxRatio=0")
	c := r.classic().joinAs(pushing)
	for range 2 * count {
		c.call(0, 310, c.sendFields(), strings.Repeat("x", 1000))
	}
	r.replicated(0)
	reader := r.broker.Client.Reader()
	r.must(r.broker.Await(r.ctx(), "a hint", func() bool {
		resp, _ := reader.Get(r.t.Context(), &client.GetRequest{Topic: r.name.GetName(), MaxMessages: 1})
		hints := resp.GetSlaveHints()
		return len(hints) > 0 && hints[0].GetUntilQueueOffset() >= 2*count-1
	}))
	sharing := &request{Group: &v2.Resource{Name: "sharing"}, BatchSize: 2}
	read := func(from, to int) {
		for at := from; at < to; at += 2 {
			c.pulls(11, at, at+2)
			if m := r.take(2, sharing)[0]; m.GetSystemProperties().GetQueueOffset() != int64(at) {
				t.Fatalf("received %v, want offset %d", m.GetSystemProperties(), at)
			}
		}
	}
	read(0, count)
	for _, group := range []string{r.name.GetName(), "sharing"} {
		if n := r.readAt(1, group); n < count*9/10 {
			t.Errorf("%s has read %d of %d messages at the slave", group, n, count)
		}
	}
	r.broker.Nodes[1].Storage().Kill()
	read(count, 2*count)
}

// readAt returns how many messages a node has read for a group.
func (r *rig) readAt(node int, group string) int64 {
	conn, err := r.broker.Dial(r.broker.Addrs[node])
	r.must(err)
	resp, err := storagev1.NewMessageServiceClient(conn).GetTraffic(r.ctx(),
		&storagev1.GetTrafficRequest{Kind: storagev1.TrafficKind_TRAFFIC_KIND_READ, Group: group})
	r.must(err)
	return resp.GetDay().GetCount().GetMessages()
}

func TestASlaveWithoutTablesDeniesNoTopic(t *testing.T) {
	t.Parallel()
	r := newPair(t)
	c, slave := r.classic(), r.broker.Nodes[1]
	c.put("first")
	faults.Kill(append(r.broker.Nodes[0].Processes(), slave.Processes()...)...)
	r.must(os.RemoveAll(slave.Dir))
	r.must(faults.Resume(slave.Processes()...))
	tables := r.tablesAt(1)
	r.must(r.broker.Await(r.ctx(), "the empty slave", func() bool {
		return tables.Topics().List(r.t.Context(), "", "", func(*config.Topic) error { return nil }) == nil
	}))
	if _, err := tables.Topics().Get(r.ctx(), r.name.GetName()); errdefs.ClassOf(err) != errdefs.Unavailable {
		t.Errorf("the topic at the slave: %v", err)
	}
	for range 2 { // the first may end a lookup from before
		c.call(0, 105, nil, "")
	}
}
