package classic

import (
	"cmp"
	"context"
	"errors"
	"strconv"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

func (b *Broker) storedAt(ctx context.Context, offset int64) (*client.StoredMessage, error) {
	resp, err := AtStorage(ctx, b, func(m storagev1.MessageServiceClient) (*storagev1.GetByOffsetResponse, error) {
		return m.GetByOffset(ctx, &storagev1.GetByOffsetRequest{Offset: offset})
	})
	return resp.GetMessage(), err
}

// MessageAt returns the message at an offset of the log, if the caller has one of the rights on its topic, and that may
// be read. The id of a delayed or a half message leads to the record that waits, and counts for the topic that it was
// sent to.
func (r *Request) MessageAt(
	ctx context.Context, b *Broker, offset int64, anyOf rights.Action,
) (*client.StoredMessage, error) {
	stored, err := b.storedAt(ctx, offset)
	if err != nil {
		return nil, err
	}
	s, topic := r.conn.s, RealTopic(stored)
	if err := cmp.Or(r.needFound(anyOf, topic, offset), checkTopic(topic)); err != nil {
		return nil, err
	}
	if anyOf&rights.Sub != 0 {
		if err := r.RequireMessage(anyOf, core.Described(topic, stored.GetMessage()), offset); err != nil {
			return nil, err
		}
	}
	_, share, err := s.share(ctx, b, topic, func(_ route.Topic, share route.Share) bool { return share.Searchable > 0 })
	if err == nil && share.Searchable == 0 {
		err = Refuse(NoPermission, "the topic %s may not be read", topic)
	}
	return stored, err
}

// offsetOfID reads a field with an offset message id.
func (r *Request) offsetOfID(name string) int64 {
	id := r.Text(name)
	offset, err := strconv.ParseUint(id[max(0, len(id)-16):], 16, 63)
	if err != nil || len(id) != 32 && len(id) != 56 { // with an address of IPv4 or IPv6
		r.Fail(errdefs.Invalid(name, "%.64q is no offset message id", id))
	}
	return int64(offset)
}

func RealTopic(stored *client.StoredMessage) string {
	m := stored.GetMessage()
	if rocketmq.IsInternalTopic(m.GetTopic()) {
		return m.GetProperties()["REAL_TOPIC"]
	}
	return m.GetTopic()
}

// recordAt returns the record of an id. The id does not say which broker group of a shared port it is of.
func (s *Server) recordAt(ctx context.Context, r *Request, offset int64) (at *Broker, record []byte, _ error) {
	brokers, topic := r.Brokers(), r.Fields["topic"]
	if r.Err != nil {
		return nil, nil, r.Err
	}
	var denial error // of a message in one broker group, while another may have the one that is meant
	found, errs := route.AskAll(brokers, func(b *Broker) (*client.StoredMessage, error) {
		return r.MessageAt(ctx, b, offset, SubOrGet)
	})
	for i, b := range brokers {
		m, err := found[i], errs[i]
		switch class := errdefs.ClassOf(err); {
		case len(brokers) > 1 && (class == errdefs.InvalidArgument || class == errdefs.OutOfRange):
		case errors.Is(err, rights.ErrDenied):
			denial = err
		case err != nil:
			return nil, nil, err
		case len(brokers) > 1 && topic != "" && topic != RealTopic(m):
		case at != nil:
			r.Broker() // says what to do
			return nil, nil, r.Err
		default:
			e := r.conn.encoder(b)
			e.add(viewOf(m))
			at, record = b, e.out
		}
	}
	if at == nil {
		return nil, nil, cmp.Or[error](denial, errdefs.Invalid("offset", "no such message starts at %d", offset))
	}
	return at, record, nil
}

// awaitQuota waits for the account's quota as a storage does, and returns how many bytes a lookup should take. An
// account that is still over it gets one message: an empty answer would say that there is none.
func (r *Request) awaitQuota(ctx context.Context) (int, error) {
	room, err := r.Caller.AwaitReceive(ctx, authz.Patience(ctx))
	return max(room, 1), err
}

func (s *Server) byOffset(ctx context.Context, r *Request) (Answer, error) {
	if _, err := r.awaitQuota(ctx); err != nil {
		return Answer{}, err
	}
	_, record, err := s.recordAt(ctx, r, r.Offset("offset"))
	r.Caller.Received(len(record))
	return Answer{Body: record}, err
}
