package interop

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
)

const (
	routedTopic    = "TopicA" // the folder of Tandem's has it too
	routedMessages = 200
	routedGroups   = 4
)

// routes has clients use a topic that a broker and a registered Tandem pair have.
func routes(ctx context.Context, s *stage, version string) string {
	j := s.jury(ctx, s.q)
	b := j.master(ctx, "broker-b", filepath.Join(s.dir, "broker-b", "store"), "brokerName=broker-b")
	j.client.ask(ctx, "topic %s %s 4", b.addr, routedTopic)
	store := s.unpack(ctx, "offsets-of-5.5")
	_, config := s.pair(ctx, store, j.nameServer)
	addr, _ := j.client.ask(ctx, "broker broker-a")
	must.Hold(addr == config.remoting, "the name server has broker-a at %s, due is %s", addr, config.remoting)
	s.say("the name server knows a %s broker and a Tandem pair, which both have %s", version, routedTopic)
	list := &question{args: []string{"clusterList"}, check: func(lines []string) error {
		if !strings.Contains(strings.Join(lines, "\n"), b.addr) {
			return errors.New("the broker is not in it")
		}
		return nil
	}}
	j.begin(list)
	list.answer(ctx)
	j.client.expect(ctx, routedMessages, routedTopic, "SEND_OK")
	for i := range routedGroups {
		j.client.ask(ctx, "group routed-%d", i)
		j.receives(ctx, routedMessages, routedTopic)
	}
	return fmt.Sprintf("beside a registered Tandem pair, all %d sends to a RocketMQ %s broker are SEND_OK, "+
		"and %d new groups receive all of them", routedMessages, version, routedGroups)
}
