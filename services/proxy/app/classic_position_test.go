package app

import (
	"fmt"
	"strings"
	"testing"
	"time"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// joinAs sends the heartbeat of a consumer with these members of its JSON.
func (c *classicClient) joinAs(members string) *classicClient {
	c.t.Helper()
	c.call(0, 34, nil, fmt.Sprintf(
		`{"clientID":%q,"consumerDataSet":[{"groupName":%q,%s,"subscriptionDataSet":[{"topic":%[2]q}]}]}`,
		c.id, c.name.GetName(), members))
	return c
}

const (
	pushing      = `"messageModel":"CLUSTERING"`
	broadcasting = `"messageModel":"BROADCASTING"`
	pulling      = `"consumeType":"CONSUME_ACTIVELY"`
)

func (c *classicClient) putAll(n int) {
	c.t.Helper()
	for i := range n {
		c.put(fmt.Sprint(i))
	}
}

// commit commits as a consumer does, and returns when the proxy has read that.
func (c *classicClient) commit(offset int) {
	c.t.Helper()
	c.header.Flag = frame.FlagOneWay
	c.begin(15, fields{"commitOffset": fmt.Sprint(offset)}, "")
	c.header.Flag = 0
	c.call(0, 46, nil, `{"subscriptionData":{}}`)
}

// expectOffset asks for the group's offset on another connection, which the commits at this proxy precede.
func (c *classicClient) expectOffset(want int) {
	c.t.Helper()
	if got := c.classic().call(0, 14, nil, "").Fields["offset"]; got != fmt.Sprint(want) {
		c.t.Fatalf("the group is at %q, want %d", got, want)
	}
}

// pulls expects a pull to get the messages from an offset up to another.
func (c *classicClient) pulls(code int32, from, to int) {
	c.t.Helper()
	f := with(pullFields(from, long), "maxMsgNums", fmt.Sprint(to-from))
	if got := c.records(c.begin(code, f, "")()); len(got) != to-from || got[0].QueueOffset != int64(from) {
		c.t.Fatalf("a pull at %d gets %d messages from %d on", from, len(got), got[0].QueueOffset)
	}
}

// isSent expects a pull to be sent to another offset, with this code.
func (c *classicClient) isSent(code int32, from, to int) {
	c.t.Helper()
	if a := c.call(code, 11, pullFields(from, long), ""); a.Fields["nextBeginOffset"] != fmt.Sprint(to) {
		c.t.Fatalf("a pull at %d is sent to %v, want %d", from, a.Fields, to)
	}
}

func (r *rig) reset(to int64) {
	r.t.Helper()
	_, err := r.broker.Config.Offsets().Reset(r.ctx(), &config.ResetRequest{
		Group: r.name.GetName(), Topic: r.name.GetName(), QueueId: new(int32(0)),
		To: &configsyncv1.ResetRequest_Offset{Offset: to},
	})
	r.must(err)
}

func TestAResetHoldsAgainstAClientThatWasAway(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	c := r.classic().joinAs(pushing)
	c.putAll(5)
	c.pulls(11, 0, 5)
	c.commit(5)
	c.expectOffset(5)
	r.reset(1)

	back := r.twin().classic() // it has sent no heartbeat there yet
	back.commit(5)
	back.header.Language = frame.CPP // it does not mark its commits as one-way
	back.call(0, 15, fields{"commitOffset": "5"}, "")
	back.header.Language = frame.Go
	back.isSent(21, 5, 1)
	if got := back.call(0, 14, nil, "").Fields; got["offset"] != "" {
		t.Errorf("the Go client may take the queue up at %v before it has dropped it", got)
	}
	back.header.Language = frame.Java
	back.commit(5)
	back.expectOffset(1)
	back.pulls(11, 1, 3)
	back.commit(5)
	back.commit(2)
	back.expectOffset(2)
}

func TestAResetReachesClientsThatDoNotPullOrCommit(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		kind     string
		language frame.Language
		body     string
	}{
		"stuck": {pushing, frame.Java, `{"offsetTable":{{"brokerName":"broker-a","queueId":0,"topic":"T"}:1}}`},
		"broadcasting": {
			broadcasting, frame.CPP, `{"offsetTable":[{"brokerName":"broker-a","queueId":0,"topic":"T","offset":1}]}`,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, "NORMAL")
			member := r.classic()
			member.header.Language = c.language
			member.joinAs(c.kind).putAll(3)
			member.pulls(11, 0, 3)
			r.reset(1)
			got := member.pushed(220)
			name := r.name.GetName()
			if strings.ReplaceAll(string(got.body), name, "T") != c.body || got.Fields["group"] != name {
				t.Errorf("%v %s", got.Fields, got.body)
			}
			member.pulls(11, 1, 3)
			if c.kind == broadcasting {
				r.awaitLag(0)
			}
		})
	}
}

func TestAHeartbeatHasAHeldPullJudgedAgain(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	member := r.classic().joinAs(broadcasting)
	member.awaitMembers(member.id)
	member.putAll(3)
	r.reset(1)

	back := r.classic()
	held := back.begin(11, pullFields(3, long), "")
	back.call(19, 11, pullFields(3, 200*time.Millisecond), "") // Without a name, the pulls get no verdict.
	back.joinAs(broadcasting)
	if got := back.is(21, held()).Fields["nextBeginOffset"]; got != "1" {
		t.Errorf("the pull is sent to %s, want 1", got)
	}
}

func TestOnlyASeekOrAToolLowersAnOffset(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	lite, earlier := r.classic().joinAs(pulling), r.classic().joinAs(pulling)
	lite.awaitMembers(lite.id, earlier.id)
	lite.putAll(6)
	earlier.pulls(361, 0, 2)
	lite.pulls(361, 0, 6)
	lite.commit(6)
	earlier.commit(2)
	lite.expectOffset(6)

	lite.pulls(361, 3, 5)
	lite.commit(4)
	lite.expectOffset(4)
	lite.pulls(361, 5, 6) // its own seek does not move it

	restored := r.classic().joinAs(pulling)
	restored.call(0, 31, nil, "")
	restored.pulls(361, 1, 3)
	restored.commit(3)
	lite.expectOffset(3)

	tool := r.classic()
	tool.call(0, 15, fields{"commitOffset": "1"}, "")
	lite.expectOffset(1)
	tool.call(1, 15, fields{"commitOffset": "7"}, "") // beyond the end
}

func TestAnAddedQueueIsReadFromItsStart(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	name := r.name.GetName()
	_, err := r.broker.Config.Groups().Create(r.ctx(),
		&config.Group{Name: name, Attributes: map[string]string{"consume.from": "latest"}}, nil)
	r.must(err)
	c := r.classic().joinAs(pushing)
	in := func(queue string) *classicClient {
		c.common["queueId"] = queue
		return c
	}
	putIn := func(queue string) {
		c.call(0, 310, with(c.sendFields(), "e", queue), "x")
		in(queue).eventually(30, nil, "", func(a reply) bool { return a.Fields["offset"] == "1" })
	}
	putIn("1")
	putIn("0")
	c.call(22, 14, nil, "")
	c.call(0, 30, nil, "")
	c.call(19, 11, pullFields(1, time.Millisecond), "")
	putIn("2")
	for queue, want := range map[string]string{"0": "1", "1": "1", "2": "0"} {
		if got := in(queue).call(0, 14, nil, "").Fields["offset"]; got != want {
			t.Errorf("queue %s begins at %s, want %s", queue, got, want)
		}
	}
}

func TestTwoProcessesWithOneIDDoNotShareAnOrderedQueue(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	first, second := r.classic(), r.classic()
	second.id = first.id
	first.joinAs(pushing).awaitMembers(first.id)
	second.joinAs(pushing)
	if !first.locks() || second.locks() {
		t.Fatal("both have the queue, or none")
	}
	first.nc.Close()
	r.must(r.broker.Await(r.ctx(), "the lock of the process that has ended", second.locks))
}

func TestAConsumerThatReturnsFromAnUnknownLogIsSentBack(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		kind string
		code int32
	}{"pushing": {pushing, 21}, "broadcasting": {broadcasting, 20}} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := newRig(t, "NORMAL")
			member, other := r.classic().joinAs(c.kind), r.classic().joinAs(c.kind)
			other.awaitMembers(member.id, other.id)
			member.putAll(6)
			member.pulls(11, 0, 2)
			if c.kind == pushing {
				member.commit(2)
				member.expectOffset(2)
			}
			r.must(member.nc.Close())
			other.awaitMembers(other.id)

			back := r.classic()
			back.id = member.id
			if back.joinAs(c.kind); c.kind == pushing {
				back.commit(5)
			}
			back.isSent(c.code, 5, 2)
			back.pulls(11, 2, 6)
		})
	}
}

func TestAPlainPullConsumerMayCommitWhatItHasNotRead(t *testing.T) {
	t.Parallel()
	r := newRig(t, "NORMAL")
	member, other := r.classic().joinAs(pushing), r.classic().joinAs(pulling)
	other.awaitMembers(member.id, other.id)
	member.putAll(6)
	member.pulls(11, 0, 2)
	member.commit(2)
	member.expectOffset(2)
	r.must(member.nc.Close())
	other.awaitMembers(other.id)
	other.commit(5)
	other.expectOffset(5)
}
