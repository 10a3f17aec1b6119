package proxyfaults

import (
	"bytes"
	"encoding/binary"
	"maps"
	"slices"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

func TestTallyFindsViolations(t *testing.T) {
	for _, tc := range []struct {
		name, topic           string
		confirmed             bool
		ids                   []string
		copies                int
		lost, excess, renamed int
	}{
		{"a repeat is dropped", windowTopic, true, []string{"A", "A"}, 1, 0, 0, 0},
		{"a repeat is stored", windowTopic, false, []string{"A", "A"}, 2, 0, 1, 0},
		{"a client's repeat without a window", plainTopic, true, []string{"A", "A"}, 2, 0, 0, 0},
		{"a proxy's repeat without a window", plainTopic, true, []string{"A"}, 2, 0, 1, 0},
		{"a request that the tap has missed", windowTopic, true, nil, 1, 0, 1, 0},
		{"lost", plainTopic, true, []string{"A"}, 0, 1, 0, 0},
		{"not confirmed", plainTopic, false, []string{"A"}, 0, 0, 0, 0},
		{"another id", plainTopic, true, []string{"A", "B"}, 1, 0, 0, 1},
	} {
		var got tally
		got.add(judge.Nth(streamOf(tc.topic, "java", "sync"), 1), tc.confirmed, tc.ids, tc.copies, 0)
		if len(got.lost) != tc.lost || len(got.excess) != tc.excess || len(got.renamed) != tc.renamed {
			t.Errorf("%s: %+v", tc.name, got)
		}
	}
}

func TestAWindowDropsRepeatedTransactionsAtTheCommit(t *testing.T) {
	for _, tc := range []struct {
		name, topic                      string
		halves, deliveries, lost, excess int
	}{
		{"a repeat is dropped", windowTopic, 2, 1, 0, 0},
		{"a repeat is delivered", windowTopic, 2, 2, 0, 1},
		{"a repeat is delivered without a window", plainTopic, 2, 2, 0, 0},
		{"a proxy's repeat is stored", windowTopic, 3, 1, 0, 1},
		{"both are dropped", windowTopic, 2, 0, 1, 0},
	} {
		var got tally
		got.add(judge.Nth(streamOf(tc.topic, "java", "tx"), 1), true, []string{"A", "A"}, tc.halves, tc.deliveries)
		if len(got.lost) != tc.lost || len(got.excess) != tc.excess {
			t.Errorf("%s: %+v", tc.name, got)
		}
	}
}

func TestALateDelayedMessageIsASend(t *testing.T) {
	early, late := judge.Nth("plain-java-delayed", 1), judge.Nth("plain-java-delayed", 2)
	in := func(topic string, m message, waited bool) entry {
		stored := judge.QueueCopy{Queue: place{Topic: topic}}
		return entry{message: m, QueueCopy: stored, goal: plainTopic, waited: waited}
	}
	sends, deliveries := countRecords([]entry{
		in("rmq_sys_wheel_timer", early, true), in(plainTopic, early, true), in(plainTopic, late, false),
	})
	if want := map[message]int{early: 1, late: 1}; !maps.Equal(sends, want) || !maps.Equal(deliveries, want) {
		t.Errorf("sends %v, deliveries %v", sends, deliveries)
	}
}

// TestTapJoinsFrames: a request may be split, with frames of other streams between its parts.
func TestTapJoinsFrames(t *testing.T) {
	request := func(id string) []byte {
		b, err := proto.Marshal(&v2.SendMessageRequest{Messages: []*v2.Message{{
			Body: []byte("window window-java-sync 7 good 0 "), SystemProperties: &v2.SystemProperties{MessageId: id},
		}}})
		if err != nil {
			t.Fatal(err)
		}
		return append(binary.BigEndian.AppendUint32([]byte{0}, uint32(len(b))), b...)
	}
	conn := []byte(http2Preface)
	frame := func(kind, stream byte, payload []byte) {
		conn = append(append(conn, 0, 0, byte(len(payload)), kind, 0, 0, 0, 0, stream), payload...)
	}
	frame(0, 1, request("A")[:20])
	frame(1, 3, []byte("headers"))
	frame(0, 3, request("B"))
	frame(0, 1, request("A")[20:])
	var seen tap
	seen.readClient(bytes.NewReader(conn))
	if got := seen.requests(judge.Nth("window-java-sync", 7)); !slices.Equal(got, []string{"B", "A"}) {
		t.Errorf("the ids are %v", got)
	}
}
