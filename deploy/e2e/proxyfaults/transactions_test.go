package proxyfaults

import (
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/internal/judge"
	"github.com/tandemlog/tandem/pkg/client"
)

func TestCommitsFindViolations(t *testing.T) {
	for _, tc := range []struct {
		name, topic, secondKind, key, secondID string
		begin                                  int64
		repeated, rolledBack                   int
	}{
		{"the same id", windowTopic, "again", "", "A", 0, 1, 0},
		{"another id", windowTopic, "again", "", "B", 0, 0, 0},
		{"the same key", windowTopic, "twice", "k", "B", 0, 1, 0},
		{"the first copy was removed", windowTopic, "twice", "k", "B", 1, 0, 0},
		{"no window", plainTopic, "twice", "k", "A", 0, 0, 0},
		{"a body that was rolled back", plainTopic, "wrong", "k", "A", 0, 0, 1},
	} {
		c, at := newCommits(), place{Topic: tc.topic}
		for i, m := range [][2]string{{"good", "A"}, {tc.secondKind, tc.secondID}} {
			c.add(&client.Message{
				Body:       []byte(tc.topic + " " + tc.topic + "-j 1 " + m[0] + " 0 "),
				Properties: map[string]string{"UNIQ_KEY": m[1], "DEDUP_KEY": tc.key},
			}, judge.QueueCopy{Queue: at, Offset: int64(i)}, map[place]int64{at: tc.begin})
		}
		if len(c.repeated) != tc.repeated || len(c.rolledBack) != tc.rolledBack {
			t.Errorf("%s: %+v", tc.name, c)
		}
	}
}
