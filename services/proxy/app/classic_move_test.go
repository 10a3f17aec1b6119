package app

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// goClient connects as the Go client does, whose pulls say nothing of their filter.
func (r *rig) goClient() *classicClient {
	c := r.classic()
	c.header.Language = frame.Go
	return c
}

// moveTo opens a further connection of the same process, which goes on numbering its requests.
func (c *classicClient) moveTo(proxy *rig) *classicClient {
	moved := proxy.classic()
	moved.id, moved.header = c.id, c.header
	return moved
}

// joinWithVersion sends the heartbeat of a consumer whose queues have last changed at that time.
func (c *classicClient) joinWithVersion(version int) *classicClient {
	c.t.Helper()
	c.call(0, 34, nil, fmt.Sprintf(
		`{"clientID":%q,"consumerDataSet":[{"groupName":%q,"subscriptionDataSet":[{"topic":%[2]q,"subVersion":%d}]}]}`,
		c.id, c.name.GetName(), version))
	return c
}

// awaitConnections waits until tools see exactly these connections in the group.
func (r *rig) awaitConnections(want ...*classicClient) {
	r.t.Helper()
	r.classic().eventually(203, nil, "", func(a reply) bool {
		for _, c := range want {
			if !strings.Contains(string(a.body), `"`+c.nc.LocalAddr().String()+`"`) {
				return false
			}
		}
		return strings.Count(string(a.body), "clientAddr") == len(want)
	})
}

func TestAMemberThatMovesIsServedBeforeItsHeartbeat(t *testing.T) {
	t.Parallel()
	for kind, c := range map[string]struct{ expression, first string }{
		"TAG":   {"*", "no"},
		"SQL92": {strings.Repeat("n > 0 AND ", 30) + "n > 1", "yes"}, // longer than what tools are shown
	} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, "NORMAL")
			member, other := r.goClient().join(kind, c.expression), r.classic().join(kind, c.expression)
			other.awaitMembers(member.id, other.id)
			other.put("no", "n=1")
			other.put("yes", "n=2")
			if !member.locks() {
				t.Fatal("the member does not get the queue")
			}

			moved := member.moveTo(r.twin())
			if !moved.locks() || other.locks() {
				t.Fatal("the member has not kept its lock")
			}
			if got := moved.records(moved.begin(11, pullFields(0, long), "")()); string(got[0].Body) != c.first {
				t.Errorf("the first message is %q", got[0].Body)
			}
			began, third := time.Now(), moved.rig.classic().join(kind, c.expression)
			third.awaitMembers(member.id, other.id, third.id)
			if time.Since(began) > 30*time.Second {
				t.Error("the list of members has waited for the heartbeat")
			}
			moved.pushed(40)
		})
	}
}

func TestAMemberThatMovesIsCountedOnceAndLeavesAllProxies(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	member, other := r.classic().joinWithVersion(10), r.classic().joinWithVersion(11)
	other.awaitMembers(member.id, other.id)
	moved := member.moveTo(r.twin()).joinWithVersion(20)
	r.awaitConnections(moved, other)
	moved.call(0, 35, fields{"clientID": moved.id}, "")
	other.awaitMembers(other.id)
}

func TestTwoProcessesWithOneIDAtTwoProxiesAreTwoMembers(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	first := r.classic().joinWithVersion(10)
	second := first.moveTo(r.twin()).joinWithVersion(20)
	r.awaitConnections(second)
	tool := r.classic()
	tool.eventually(203, nil, "", func(a reply) bool {
		first.joinWithVersion(10) // a process that had moved would not show its old version again
		return strings.Count(string(a.body), "clientAddr") == 2
	})

	second.call(0, 35, fields{"clientID": second.id}, "")
	first.awaitMembers(first.id)
}

func TestAResetMovesAConsumerOnlyOnceAcrossProxies(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	first := r.classic().joinAs(pushing)
	first.putAll(9)
	first.pulls(11, 0, 8)
	second := first.moveTo(r.twin())
	second.pulls(11, 8, 9)
	second.commit(9)
	second.expectOffset(9)

	r.reset(1)
	second.isSent(21, 9, 1)
	second.pulls(11, 1, 3)
	third := second.moveTo(r.twin()).joinAs(pushing)
	// A proxy that has just started may get the member list before the roster, which names the proxies that it can ask.
	third.awaitStats(208, nil, `"pullOffset":3}`)
	third.pulls(11, 3, 5)
	first.pulls(11, 5, 7)
	first.commit(9) // from before the reset
	first.commit(6)
	first.expectOffset(6)

	r.classic().joinAs(pushing).isSent(21, 7, 6) // another member has not followed the reset
}

func TestTransactionsAreNotCheckedWhereTheProducerHasLeft(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	producer, group := r.classic(), fields{"producerGroup": r.name.GetName()}
	producer.call(0, 34, nil,
		fmt.Sprintf(`{"clientID":%q,"producerDataSet":[{"groupName":%q}]}`, producer.id, r.name.GetName()))
	moved := producer.moveTo(r.twin())
	moved.eventually(204, group, "", succeeds)
	moved.call(0, 35, fields{"clientID": moved.id, "producerGroup": r.name.GetName(), "consumerGroup": ""}, "")
	producer.eventually(204, group, "", func(a reply) bool { return a.Code == 1 })
}

// After an error at the end of the stop, a client that has long had its new route would pause for 3 s.
func TestAStoppingProxyEndsWaitingPullsWithoutAnError(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL", func(c *Config) { c.DrainDelay, c.ShutdownTimeout = 6*time.Second, time.Minute })
	c := r.classic().joinAs(pushing)
	held := c.begin(11, pullFields(0, long), "")
	c.call(0, 30, nil, "") // the pull has been read
	r.must(r.running.Stop())
	c.is(19, held())
}
