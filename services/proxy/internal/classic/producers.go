package classic

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// producerQueryTimeout is how long the other proxies have to name their producers. No proxy knows how many there are.
const producerQueryTimeout = 300 * time.Millisecond

// ProducerInfo is a connection in a producer group.
type ProducerInfo struct {
	Group    string `json:"group"`
	ClientID string `json:"clientId"`
	Address  string `json:"clientAddr"`
	Language string `json:"language"`
	Version  int32  `json:"version"`
}

// localProducers returns the connections of a producer group at this proxy. An empty name means all groups.
func (s *Server) localProducers(group string) (found []ProducerInfo) {
	for c, id := range s.clients.all() {
		c.mu.Lock()
		p := c.producer
		for _, name := range p.groups {
			if group == "" || name == group {
				found = append(found, ProducerInfo{name, id.clientID, c.remote, cmp.Or(p.language, "OTHER"), p.version})
			}
		}
		c.mu.Unlock()
	}
	return found
}

// answerProducerQuery answers the Producers of another proxy.
func (b *Broker) answerProducerQuery(question *frame.Command) {
	if found := b.s.localProducers(question.Fields["producerGroup"]); len(found) > 0 {
		b.answerProxy(question, found)
	}
}

// answerProxy sends the answer to a question of another proxy, as JSON.
func (b *Broker) answerProxy(question *frame.Command, found any) {
	ctx, cancel := requestContext()
	defer cancel()
	body, err := json.Marshal(found)
	if err == nil {
		err = b.sendToOtherProxies(ctx, question.Remark, relayedFrame{&frame.Command{Flag: frame.FlagResponse}, body})
	}
	b.LogFailure("Relay", err)
}

// Producers is localProducers for all proxies.
func (s *Server) Producers(ctx context.Context, r *Request, group string) ([]ProducerInfo, error) {
	question := &frame.Command{Code: r.Code, Fields: map[string]string{"producerGroup": group}}
	answers, done, err := s.ReachableBrokers()[0].askOtherProxies(ctx, "", relayedFrame{Command: question})
	defer done()
	found := s.localProducers(group)
	for over := time.After(producerQueryTimeout); err == nil; {
		select {
		case a := <-answers:
			var more []ProducerInfo
			err = json.Unmarshal(a.body, &more)
			found = append(found, more...)
		case <-over:
			return oncePerClient(found), nil
		}
	}
	return nil, err
}

// oncePerClient is needed because a client has a connection for each port.
func oncePerClient(found []ProducerInfo) []ProducerInfo {
	order := func(a, b ProducerInfo) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.ClientID, b.ClientID))
	}
	slices.SortFunc(found, order)
	return slices.CompactFunc(found, func(a, b ProducerInfo) bool { return order(a, b) == 0 })
}
