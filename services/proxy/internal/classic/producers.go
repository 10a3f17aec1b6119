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

// producersHere returns the connections of a producer group at this proxy.
func (s *Server) producersHere(group string) (connections []object) {
	for c, id := range s.clients.all() {
		c.mu.Lock()
		if p := c.producer; slices.Contains(p.groups, group) {
			connections = append(connections, connection(id, c.remote, cmp.Or(p.language, "OTHER"), p.version))
		}
		c.mu.Unlock()
	}
	return connections
}

// nameProducers answers the producerConnections of another proxy.
func (l *link) nameProducers(question *frame.Command) {
	connections := l.s.producersHere(question.Fields["producerGroup"])
	if len(connections) == 0 {
		return
	}
	ctx, cancel := bounded()
	defer cancel()
	body, err := json.Marshal(connections)
	if err == nil {
		err = l.pass(ctx, question.Remark, parcel{&frame.Command{Flag: frame.FlagResponse}, body})
	}
	l.s.logFailure("Relay", nil, err)
}

func (s *Server) producerConnections(ctx context.Context, r *request) (answer, error) {
	group := r.Fields["producerGroup"]
	if !validProducers(group) {
		return answer{}, refuse(systemError, "%.255q is not the name of a producer group", group)
	}
	question := &frame.Command{Code: r.Code, Fields: map[string]string{"producerGroup": group}}
	answers, done, err := s.askOthers(ctx, "", parcel{Command: question})
	defer done()
	connections := s.producersHere(group)
	for over := time.After(gatherTime); err == nil; {
		select {
		case a := <-answers:
			var more []object
			err = json.Unmarshal(a.body, &more)
			connections = append(connections, more...)
		case <-over:
			if len(connections) == 0 {
				return answer{}, refuse(systemError, "the producer group[%s] not exist, or has sent no heartbeat yet", group)
			}
			return jsonAnswer(object{"connectionSet": connections})
		}
	}
	return answer{}, err
}
