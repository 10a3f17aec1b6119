package client_test

import (
	"errors"
	"fmt"
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

func TestSetLiteTopicAndSetPriority(t *testing.T) {
	lite, urgent := &client.Message{Topic: "chat"}, &client.Message{Topic: "jobs"}
	err := errors.Join(client.SetLiteTopic(lite, "a"), client.SetPriority(urgent, 9, 4))
	const want = "map[INNER_MULTI_DISPATCH:%LMQ%$chat$a __LITE_TOPIC:a] map[_SYS_MSG_PRIORITY_:9] 3"
	if got := fmt.Sprint(lite.GetProperties(), urgent.GetProperties(), urgent.GetQueueId()); err != nil || got != want {
		t.Errorf("got %s, %v; want %s", got, err, want)
	}
	if err := client.SetLiteTopic(lite, "a$b"); !errors.Is(err, rocketmq.ErrLiteTopicName) {
		t.Errorf("a wrong name: %v", err)
	}
}
