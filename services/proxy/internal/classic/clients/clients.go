package clients

import (
	"maps"
	"slices"
	"sync"

	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/access"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/requests"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/transport"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// Service finds a client by its id, also at another proxy. Its methods may be called concurrently.
type Service struct {
	env *requests.Env

	mu                  sync.Mutex // guards the following
	byClientID          connsByName
	byReplyID           connsByName // by the id under which a client gets replies (Caller.AccountScopedID)
	idsByConn           map[*Conn]clientIDs
	awaitedProxyAnswers map[string]chan transport.Frame // for answers from other proxies, by the request's random token
}

// New makes a service that knows no client.
func New(env *requests.Env) *Service {
	return &Service{
		env: env, byClientID: connsByName{}, byReplyID: connsByName{}, idsByConn: map[*Conn]clientIDs{},
		awaitedProxyAnswers: map[string]chan transport.Frame{},
	}
}

// Conn is what a connection has said of its client. Its methods may be called concurrently.
type Conn struct {
	*requests.Conn
	service *Service

	mu            sync.Mutex // guards the following
	lastCaller    access.Caller
	producerState connProducerState
}

// NewConn returns the state of a new connection.
func (s *Service) NewConn(c *requests.Conn) *Conn { return &Conn{Conn: c, service: s} }

type clientIDs struct{ clientID, replyID string }

// connsByName has connections by a name, the newest last.
type connsByName map[string][]*Conn

func (n connsByName) remove(name string, c *Conn) {
	if n[name] = slices.DeleteFunc(n[name], func(x *Conn) bool { return x == c }); len(n[name]) == 0 {
		delete(n, name)
	}
}

// caller returns the account of the connection's client.
func (c *Conn) caller() access.Caller {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.lastCaller
}

// RememberCaller records the account of the connection's client.
func (c *Conn) RememberCaller(who access.Caller) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.lastCaller = who
}

// Register records the first client id that a connection names, and returns the id for the client's replies.
func (c *Conn) Register(who access.Caller, id string) (own string) {
	c.RememberCaller(who)
	s, own := c.service, who.AccountScopedID(id)
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.idsByConn[c]; !known {
		s.idsByConn[c], s.byClientID[id], s.byReplyID[own] = clientIDs{id, own},
			append(s.byClientID[id], c), append(s.byReplyID[own], c)
		s.env.Brokers.ConnectCoordinators()
		c.Usage.SetClientID(id)
	}
	if s.idsByConn[c].clientID != id { // The client forwards the request of another client.
		return id
	}
	return s.idsByConn[c].replyID
}

// Forget takes the connection out of its producer groups, and undoes Register.
func (c *Conn) Forget() {
	c.LeaveProducerGroups()
	c.service.remove(c)
}

// ForgetIfRevoked is Forget if the client's account is no longer valid.
func (c *Conn) ForgetIfRevoked() {
	if c.caller().IsRevoked() {
		c.Forget()
	}
}

func (s *Service) remove(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.byClientID.remove(s.idsByConn[c].clientID, c)
	s.byReplyID.remove(s.idsByConn[c].replyID, c)
	delete(s.idsByConn, c)
}

// recipientConn returns the newest connection of the client that a request is for, or nil. Any account can claim any
// id, so a reply goes only to the account that has asked, and a tool's request only to one that may be in the group.
func (s *Service) recipientConn(id string, question *frame.Command) *Conn {
	reply := question.Code == wire.PushReply
	s.mu.Lock()
	found := s.byClientID[id]
	if reply {
		found = s.byReplyID[id]
	}
	found = slices.Clone(found)
	s.mu.Unlock()
	for _, c := range slices.Backward(found) {
		if !c.IsClosed() &&
			(reply || c.caller().May(rights.Sub, rights.Group(question.Fields["consumerGroup"]))) {
			return c
		}
	}
	return nil
}

// HasClient reports whether the client that a request is for is connected to this proxy.
func (s *Service) HasClient(id string, header *frame.Command) bool {
	return s.recipientConn(id, header) != nil
}

// connsByReplyID returns the connections of a client, by the id for its replies.
func (s *Service) connsByReplyID(id string) []*Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.byReplyID[id])
}

func (s *Service) allIDsByConn() map[*Conn]clientIDs {
	s.mu.Lock()
	defer s.mu.Unlock()
	return maps.Clone(s.idsByConn)
}
