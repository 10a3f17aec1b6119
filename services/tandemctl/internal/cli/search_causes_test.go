package cli

import (
	"strings"
	"testing"
	"time"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/services/internal/process/programtest"
)

func TestSlipsInSearchesAndNames(t *testing.T) {
	s := newStage(t, programtest.BinDir(t, "broker"), []int{1, 1})
	s.topic("orders")
	s.topic("others")
	keyed := func(topic, key string) *client.Message {
		return &client.Message{Topic: topic, Keys: []string{key}, Body: []byte("x")}
	}
	s.scene("a key of a waiting message", func(s *stage) {
		due := time.Now().Add(time.Hour).Truncate(time.Second).UTC()
		timed := s.put(1, client.WithDeliveryTime(keyed("orders", "k"), due))
		level := s.put(0, client.WithDelayLevel(keyed("orders", "k"), 18))
		half := s.put(0, client.AsHalf(keyed("orders", "k"), "shop"))
		other := s.put(1, client.WithDelay(keyed("others", "k"), time.Hour))
		s.soon("get --id "+other, "others (not delivered yet)")
		s.soon("get --id "+half, "transaction open")
		s.put(0, keyed("orders", "another"))
		r := s.soon("get -t orders --key k", "no message matches", timed, level, half, "has not entered the topic")
		if strings.Contains(r.err, other) {
			s.t.Errorf("a message of another topic is named: %s", r.err)
		}
		conn, err := s.groups[1].Dial(s.groups[1].Nodes[0].ProxyAddr)
		s.must(err)
		found, err := adminv1.NewMessageServiceClient(conn).FindMessages(s.t.Context(),
			&adminv1.FindMessagesRequest{Topic: "orders", Key: "k"})
		s.must(err)
		if w := found.GetWarnings(); len(found.GetMessages()) > 0 || len(w) != 1 || w[0].GetCode() != "NOT_IN_TOPIC" {
			s.t.Errorf("the proxy of broker-b answers %v", found)
		}
		s.run("get -o json --id "+timed, exitOK, `"deliveryTime":"`+due.Format(time.RFC3339))
		s.run("get --id "+level, exitOK, "(not delivered yet) due 20")
	})
	s.scene("an id in lower case", func(s *stage) {
		s.topic("cards")
		id := s.put(1, keyed("cards", "k"))
		lower := strings.ToLower(id)
		s.soon("get --id "+lower, id)
		s.run("get -t cards --id "+lower, exitOK, id)
		s.kill(1, 1, "billing", "cards")
		s.run("dlq resend -g billing "+lower, exitOK)
		s.take(1, 1, coordinator.Request{Group: "billing", Topic: "cards"})
	})
	s.scene("a reserved name", func(s *stage) {
		for _, name := range []string{"SCHEDULE_TOPIC_XXXX", "rmq_sys_wheel_timer", "TANDEM_RETIRING"} {
			s.run("topic create "+name, exitUsage, "is reserved")
			s.run("topic update --create --queues 2 "+name, exitUsage, "is reserved")
			s.run("topic get "+name, exitFailed)
		}
		s.topic("SELF_TEST_TOPIC") // RocketMQ leaves such entries.
		s.run("topic update --queues 2 SELF_TEST_TOPIC", exitOK)
	})
	s.scene("a reset shows in the lag", func(s *stage) {
		s.topic("skipped")
		s.put(0, keyed("skipped", "k"))
		s.soon("queues -t skipped", "broker-a skipped 0 0 1")
		epochAfter := func(to string) (epoch uint32) {
			s.run("offset reset --yes --broker broker-a -g archive -t skipped --to "+to, exitOK)
			s.must(s.groups[0].Config.Offsets().LagOfAllQueues(s.t.Context(), "archive", "skipped", func(l *config.Lag) error {
				epoch = l.GetResetEpoch()
				return nil
			}))
			return epoch
		}
		if first, second := epochAfter("earliest"), epochAfter("latest"); first == second {
			s.t.Errorf("the reset epoch stays %d", first)
		}
	})
}
