package coordinator

import (
	"cmp"
	"context"
	"errors"

	configsyncv1 "github.com/tandemlog/tandem/gen/tandem/configsync/v1"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/receipt"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/rocketmq"
)

// checkHandle checks Sub on the group and the topic that a handle names. The handle itself proves no right: every
// consumer gets the key that seals it.
func checkHandle(who *authz.Caller, handle string) error {
	if who.Unrestricted() {
		return nil
	}
	who.Checks()
	r, err := receipt.Parse(handle)
	if err != nil {
		return nil //nolint:nilerr // it names nothing, and each use of it parses it again
	}
	topic := rocketmq.ParentOrSelf(r.Topic)
	return cmp.Or(who.Check(rights.Sub, rights.Group(r.Group)), who.Check(rights.Sub, rights.Topic(topic)))
}

// denySettlements returns an answer that refuses the reports for which the caller lacks a right. It comes before any
// group is locked, as a denial may write to the audit log.
func denySettlements(ctx context.Context, req *configsyncv1.SettleRequest) (*configsyncv1.SettleResponse, error) {
	who, resp := authz.From(ctx), &configsyncv1.SettleResponse{Refused: map[int32]string{}}
	if who.Unrestricted() {
		return resp, nil
	}
	who.Checks()
	for i, x := range req.GetSettlements() {
		if err := checkHandle(who, x.GetHandle()); errors.Is(err, rights.ErrDenied) {
			resp.Refused[int32(i)], resp.Denied = err.Error(), append(resp.Denied, int32(i))
		} else if err != nil {
			return nil, err
		}
	}
	return resp, nil
}
