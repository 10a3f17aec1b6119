package traffic

import (
	"fmt"
	"testing"
	"time"
)

func TestTotalsByTopicAreBoundedAndOnlyGrow(t *testing.T) {
	table := NewTable(start)
	for i := range MaxNames + 10 {
		table.Add(start, 2, 100, TopicGroup{Group: "G"}, TopicGroup{Topic: fmt.Sprint("T", i), Group: "G"})
	}
	table.Add(start, 1, 1, TopicGroup{Topic: "T0", Group: "of a full table"})
	others := int64(MaxNames + 10 - MaxTopics)
	all := table.TotalsByTopic(start)
	if len(all) != MaxTopics+1 || all["T0"] != (Count{2, 3, 101}) || all[OtherTopics].Messages != 2*others {
		t.Fatalf("%d topics; T0 %v, the others %v", len(all), all["T0"], all[OtherTopics])
	}

	later := start.Add(idleTime + time.Minute)
	table.Add(later, 1, 1, TopicGroup{Topic: "T0", Group: "G"})
	table.TotalsByTopic(later) // the idle ones make room
	for _, topic := range []string{"T1", "T2000"} {
		table.Add(later, 1, 1, TopicGroup{Topic: topic, Group: "G"})
	}
	all = table.TotalsByTopic(later)
	if len(all) != 4 || all["T0"].Messages != 4 || all["T1"].Messages != 1 || all["T2000"].Messages != 1 ||
		all[OtherTopics].Messages != 2*others {
		t.Errorf("after a pause: %v", all)
	}
}
