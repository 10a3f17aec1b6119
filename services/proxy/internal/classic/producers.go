package classic

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
)

// gatherTime is how long the other proxies have to name their producers. No proxy knows how many there are.
const gatherTime = 300 * time.Millisecond

// ProducerInfo is a connection in a producer group.
type ProducerInfo struct {
	Group    string `json:"group"`
	ClientID string `json:"clientId"`
	Address  string `json:"clientAddr"`
	Language string `json:"language"`
	Version  int32  `json:"version"`
}

// producersHere returns the connections of a producer group at this proxy. An empty name means all groups.
func (s *Server) producersHere(group string) (found []ProducerInfo) {
	for c, id := range s.clients.all() {
		c.mu.Lock()
		p := c.producer
		for _, name := range p.groups {
			if group == "" || name == group {
				found = append(found, ProducerInfo{name, id.chosen, c.remote, cmp.Or(p.language, "OTHER"), p.version})
			}
		}
		c.mu.Unlock()
	}
	return found
}

// nameProducers answers the Producers of another proxy.
func (b *Broker) nameProducers(question *frame.Command) {
	if found := b.s.producersHere(question.Fields["producerGroup"]); len(found) > 0 {
		b.answerProxy(question, found)
	}
}

// answerProxy sends the answer to a question of another proxy, as JSON.
func (b *Broker) answerProxy(question *frame.Command, found any) {
	ctx, cancel := bounded()
	defer cancel()
	body, err := json.Marshal(found)
	if err == nil {
		err = b.pass(ctx, question.Remark, parcel{&frame.Command{Flag: frame.FlagResponse}, body})
	}
	b.s.logFailure("Relay", nil, err)
}

// Producers is producersHere for all proxies.
func (s *Server) Producers(ctx context.Context, r *Request, group string) ([]ProducerInfo, error) {
	question := &frame.Command{Code: r.Code, Fields: map[string]string{"producerGroup": group}}
	answers, done, err := s.ReachableBrokers()[0].askOthers(ctx, "", parcel{Command: question})
	defer done()
	found := s.producersHere(group)
	for over := time.After(gatherTime); err == nil; {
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

func (s *Server) producerConnections(ctx context.Context, r *Request) (Answer, error) {
	group := r.Fields["producerGroup"]
	if !IsProducerGroup(group) {
		return Answer{}, Refuse(SystemError, "%.255q is not the name of a producer group", group)
	}
	found, err := s.Producers(ctx, r, group)
	if err != nil || len(found) == 0 {
		return Answer{}, cmp.Or(err,
			Refuse(SystemError, "the producer group[%s] not exist, or has sent no heartbeat yet", group))
	}
	return JSONAnswer(object{"connectionSet": found})
}

func (s *Server) allProducers(ctx context.Context, r *Request) (Answer, error) {
	found, err := s.Producers(ctx, r, "")
	if err != nil {
		return Answer{}, err
	}
	groups := map[string][]object{}
	for _, p := range found {
		groups[p.Group] = append(groups[p.Group],
			object{"clientId": p.ClientID, "remoteIP": p.Address, "language": p.Language, "version": p.Version})
	}
	return JSONAnswer(object{"data": groups})
}
