package sends

import (
	"cmp"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/internal/datapath/sendorder"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/brokers"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// This file routes a message of a lite topic to its home: the one broker group that stores that lite topic.
//
// Such a send takes two ordering tickets. It holds the ticket of the client's queue until its home is known and the
// earlier sends have moved on. It then takes a ticket of its home, so that a home that is down holds up no other.

const (
	// searchesAtOnce bounds the searches for the homes of one batch.
	searchesAtOnce = 16
	// homeSeparator comes before the broker group in the id of a transaction that was stored at its lite topic's home.
	// The client ends the transaction at the broker group that it has chosen, and repeats the id there.
	homeSeparator = "@home:"
)

// liteRouting is the state of a send to a parent topic in a cluster of several broker groups.
type liteRouting struct {
	hasHomeBroker, isRedirected bool
	homeOrderTicket             sendorder.Ticket
	// homeByMessage has the home of each message of a batch whose messages have different homes, and is otherwise nil.
	homeByMessage []route.QueueData
}

// tryRouteToHome is the non-blocking routeToHome. It succeeds only if all messages have the same, cached home.
func (x *pendingSend) tryRouteToHome() bool {
	var home route.QueueData
	for i := range x.messages {
		data, cached := x.conn.Env.Core.CachedLiteHome(x.topicRoute, liteTopicOf(&x.messages[i]))
		if !cached || i > 0 && data.Broker != home.Broker {
			return false
		}
		home = data
	}
	if home.Down() || x.orderTicket.Behind() {
		return false
	}
	x.redirectToHome(home)
	return true
}

// routeToHome makes the home of the messages the destination of a send to a parent topic.
func (x *pendingSend) routeToHome() error {
	s := x.conn.service
	if len(s.brokers) > 1 && needsTopicTypeLookup(x.topicRoute, x.messages) {
		if t, err := s.env.Core.CurrentTopic(x.ctx, x.messages[0].Topic); err == nil { // prepare reports a failure.
			x.topicRoute = t
		}
	}
	if !s.env.Core.NeedsLiteLookup(x.topicRoute) {
		return nil
	}
	homes, err := x.findHomes()
	if err == nil {
		err = x.orderTicket.Await(x.ctx)
	}
	if err != nil {
		return err
	}
	x.chosenBrokerErr = nil
	if slices.ContainsFunc(homes, func(home route.QueueData) bool { return home.Broker != homes[0].Broker }) {
		x.homeByMessage = homes
	} else {
		x.redirectToHome(homes[0])
	}
	return nil
}

// findHomes returns the home of each message. A message without a legal lite topic stays where it was sent.
func (x *pendingSend) findHomes() ([]route.QueueData, error) {
	indexesByName := map[string][]int{}
	for i := range x.messages {
		name := liteTopicOf(&x.messages[i])
		indexesByName[name] = append(indexesByName[name], i)
	}
	homes := make([]route.QueueData, len(x.messages))
	searches, ctx := errgroup.WithContext(x.ctx)
	searches.SetLimit(searchesAtOnce)
	for name, indexes := range indexesByName {
		searches.Go(func() error {
			home, there := x.topicRoute.QueuesAt(x.broker.Broker)
			err := x.chosenBrokerErr
			if rocketmq.CheckLiteTopic(name) == nil {
				home, err = x.conn.Env.Core.LiteHome(ctx, x.topicRoute, name)
			} else if !there && err == nil { // The lookup in routeToHome has found the topic deleted there.
				err = route.ErrNoTopic.With("topic", x.topicRoute.Name)
			}
			for _, i := range indexes {
				homes[i] = home
			}
			return err
		})
	}
	return homes, searches.Wait()
}

// redirectToHome points a send at its home, and exchanges its ordering ticket. No earlier ticket may be outstanding.
func (x *pendingSend) redirectToHome(home route.QueueData) {
	x.hasHomeBroker, x.isRedirected = true, home.Broker != x.broker.Broker
	x.broker, x.queueID = x.conn.Env.Brokers.ByName(home.Name), x.queueAtHome(home)
	x.takeHomeOrderTicket(home, &x.homeOrderTicket)
	x.orderTicket.End()
}

func (x *pendingSend) takeHomeOrderTicket(home route.QueueData, t *sendorder.Ticket) {
	x.conn.sendOrder.Take(sendorder.Queue{Broker: home.Name, Topic: x.topicRoute.Name, ID: rocketmq.TypeLite}, t)
}

// queueAtHome returns the parent's queue at a home. The sends to one queue of the client stay together there.
func (x *pendingSend) queueAtHome(home route.QueueData) int32 {
	queueID := max(x.queueID, 0)
	if home.Broker == x.broker.Broker && queueID < x.topicRoute.AcceptingQueueCount(home) {
		return queueID
	}
	return queueID % max(home.UsableWriteQueues(), 1)
}

// batchPart holds the messages of a batch that have the same home.
type batchPart struct {
	homeQueues     route.QueueData
	batch          route.Batch
	messageIndexes []int // are the indexes of its messages in the send.
}

// splitByHome makes a part for each home, and gives each part an ordering ticket there.
func (x *pendingSend) splitByHome() (parts []*batchPart) {
	for i, home := range x.homeByMessage {
		at := slices.IndexFunc(parts, func(p *batchPart) bool { return p.homeQueues.Broker == home.Broker })
		if at < 0 {
			batch := x.batch
			batch.Messages, batch.QueueID, batch.OrderTicket = nil, x.queueAtHome(home), new(sendorder.Ticket)
			x.takeHomeOrderTicket(home, batch.OrderTicket)
			at, parts = len(parts), append(parts, &batchPart{homeQueues: home, batch: batch})
		}
		p := parts[at]
		p.batch.Messages, p.messageIndexes = append(p.batch.Messages, x.messages[i]), append(p.messageIndexes, i)
	}
	x.orderTicket.End()
	return parts
}

// storeAtHomes stores a batch whose messages have different homes. The send succeeds only if all parts do.
func (x *pendingSend) storeAtHomes() error {
	// The client repeats the whole batch after a failure, and each repeat would store the other parts again.
	if i := slices.IndexFunc(x.homeByMessage, route.QueueData.InLongOutage); i >= 0 && !x.OneWay() {
		return client.ErrNoMaster.WithMsg("the broker group %s has no master", x.homeByMessage[i].Name).
			WithRemedy("see `tandemctl status`")
	}
	x.putResults = make([]*client.Result, len(x.messages))
	return cmp.Or(route.DoAll(x.splitByHome(), func(p *batchPart) error {
		defer p.batch.OrderTicket.End()
		b := x.conn.Env.Brokers.ByName(p.homeQueues.Name)
		if x.OneWay() {
			return x.conn.service.putOneWay(x.ctx, b, x.topicRoute, &p.batch, nil)
		}
		results, err := b.StoreBatch(x.ctx, &p.batch, false)
		if err != nil {
			return err
		}
		for i, result := range results {
			x.putResults[p.messageIndexes[i]] = result
		}
		_, err = answerForPut(results[0])
		return err
	})...)
}

// worstResult returns the result whose status is the status of the send.
func (x *pendingSend) worstResult() *client.Result {
	for i := range x.homeByMessage {
		if x.putResults[i].GetStatus() != client.StatusOK {
			return x.putResults[i]
		}
	}
	return x.putResults[0]
}

// transactionID returns the id by which the client ends the transaction of a half message.
func (x *pendingSend) transactionID() string {
	if x.isRedirected {
		return x.putResults[0].GetMessageId() + homeSeparator + x.broker.Name
	}
	return x.putResults[0].GetMessageId()
}

// transactionBroker returns the broker group that has the half message, which the id from transactionID may name.
func transactionBroker(r *requests.Request) *brokers.Broker {
	_, name, isRedirected := strings.Cut(r.Field("transactionId"), homeSeparator)
	if home := r.Conn.Env.Brokers.ByName(name); isRedirected && home != nil {
		return home
	}
	return r.Broker()
}
