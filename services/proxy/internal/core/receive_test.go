package core

import (
	"testing"
	"time"
)

func TestAPushConsumerKeepsItsMessagesAsLongAsInRocketMQ(t *testing.T) {
	if r := (Terms{Renew: true}).request(); !r.Renew || r.MinConsumeTimeout != 3*time.Hour {
		t.Errorf("the request is %+v", r)
	}
}
