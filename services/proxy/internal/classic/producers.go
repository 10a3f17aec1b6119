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

// shownProducer is a connection in a producer group.
type shownProducer struct {
	Group    string `json:"group"`
	ClientID string `json:"clientId"`
	Address  string `json:"clientAddr"`
	Language string `json:"language"`
	Version  int32  `json:"version"`
}

// producersHere returns the connections of a producer group at this proxy. An empty name means all groups.
func (s *Server) producersHere(group string) (found []shownProducer) {
	for c, id := range s.clients.all() {
		c.mu.Lock()
		p := c.producer
		for _, name := range p.groups {
			if group == "" || name == group {
				found = append(found, shownProducer{name, id.chosen, c.remote, cmp.Or(p.language, "OTHER"), p.version})
			}
		}
		c.mu.Unlock()
	}
	return found
}

// nameProducers answers the producersAnywhere of another proxy.
func (b *broker) nameProducers(question *frame.Command) {
	if found := b.s.producersHere(question.Fields["producerGroup"]); len(found) > 0 {
		b.answerProxy(question, found)
	}
}

// answerProxy sends the answer to a question of another proxy, as JSON.
func (b *broker) answerProxy(question *frame.Command, found any) {
	ctx, cancel := bounded()
	defer cancel()
	body, err := json.Marshal(found)
	if err == nil {
		err = b.pass(ctx, question.Remark, parcel{&frame.Command{Flag: frame.FlagResponse}, body})
	}
	b.s.logFailure("Relay", nil, err)
}

// producersAnywhere is producersHere for all proxies.
func (s *Server) producersAnywhere(ctx context.Context, r *request, group string) ([]shownProducer, error) {
	question := &frame.Command{Code: r.Code, Fields: map[string]string{"producerGroup": group}}
	answers, done, err := s.reachable()[0].askOthers(ctx, "", parcel{Command: question})
	defer done()
	found := s.producersHere(group)
	for over := time.After(gatherTime); err == nil; {
		select {
		case a := <-answers:
			var more []shownProducer
			err = json.Unmarshal(a.body, &more)
			found = append(found, more...)
		case <-over:
			return oncePerClient(found), nil
		}
	}
	return nil, err
}

// oncePerClient is needed because a client has a connection for each port.
func oncePerClient(found []shownProducer) []shownProducer {
	order := func(a, b shownProducer) int {
		return cmp.Or(cmp.Compare(a.Group, b.Group), cmp.Compare(a.ClientID, b.ClientID))
	}
	slices.SortFunc(found, order)
	return slices.CompactFunc(found, func(a, b shownProducer) bool { return order(a, b) == 0 })
}

func (s *Server) producerConnections(ctx context.Context, r *request) (answer, error) {
	group := r.Fields["producerGroup"]
	if !validProducers(group) {
		return answer{}, refuse(systemError, "%.255q is not the name of a producer group", group)
	}
	found, err := s.producersAnywhere(ctx, r, group)
	if err != nil || len(found) == 0 {
		return answer{}, cmp.Or(err,
			refuse(systemError, "the producer group[%s] not exist, or has sent no heartbeat yet", group))
	}
	return jsonAnswer(object{"connectionSet": found})
}

func (s *Server) allProducers(ctx context.Context, r *request) (answer, error) {
	found, err := s.producersAnywhere(ctx, r, "")
	if err != nil {
		return answer{}, err
	}
	groups := map[string][]object{}
	for _, p := range found {
		groups[p.Group] = append(groups[p.Group],
			object{"clientId": p.ClientID, "remoteIP": p.Address, "language": p.Language, "version": p.Version})
	}
	return jsonAnswer(object{"data": groups})
}
