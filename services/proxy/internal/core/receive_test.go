package core

import (
	"errors"
	"testing"
	"time"

	"github.com/tandemlog/tandem/pkg/client/config"
)

func TestAPushConsumerKeepsItsMessagesAsLongAsInRocketMQ(t *testing.T) {
	if r := (Terms{Renew: true}).request(); !r.Renew || r.MinConsumeTimeout != 3*time.Hour {
		t.Errorf("the request is %+v", r)
	}
}

// Only a table that RocketMQ has written can have such a group.
func TestALiteGroupGetsNothingOfItsParentTopic(t *testing.T) {
	t.Parallel()
	r := newRig(t, true)
	group := &config.Group{Name: "g", Attributes: map[string]string{liteAttribute: "parent"}}
	if _, err := r.Broker("a").Tables().Groups().Create(t.Context(), group, nil); err != nil {
		t.Fatal(err)
	}
	r.addTopic("a", "parent", "LITE", readWrite)
	_, err := r.Receive(t.Context(), Terms{Subscription: Subscription{"g", "parent"}}, "a", 0)
	if !errors.Is(err, ErrLite) {
		t.Errorf("a receive: %v", err)
	}
	if err := (Subscription{"g", "other"}).RefuseLite(group); err != nil {
		t.Errorf("another topic: %v", err)
	}
}
