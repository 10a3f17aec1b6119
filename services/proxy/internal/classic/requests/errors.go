package requests

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/tandemlog/tandem/pkg/client/config"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/services/internal/filter"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
	"github.com/tandemlog/tandem/services/proxy/internal/core"
	"github.com/tandemlog/tandem/services/proxy/internal/route"
)

// RemarkOf returns the text of an error for an answer.
func RemarkOf(err error) string {
	return fmt.Sprintf("%.2048s", strings.ToValidUTF8(core.Explain(err), "?"))
}

// CodeOf returns the code for an error of wire.Refuse or of Tandem's services.
func CodeOf(err error) wire.Code {
	if r, ok := errors.AsType[*wire.RefusalError](err); ok {
		return r.Code
	}
	switch errdefs.ReasonOf(err) {
	case route.ErrNoTopic.Reason:
		return wire.TopicNotExist
	case route.ErrNoGroup.Reason:
		return wire.GroupNotExist
	case filter.ErrInvalid.Reason:
		return wire.BadSubscription
	case authz.ErrQuota.Reason:
		return wire.SystemBusy
	}
	if errdefs.ClassOf(err) == errdefs.PermissionDenied {
		return wire.NoPermission
	}
	return wire.SystemError
}

// IsOutage reports whether a broker group has no node that can answer just now.
func IsOutage(err error) bool {
	return err != nil && (core.Outage(err) || errdefs.ReasonOf(err) == config.ErrNoMaster.Reason)
}

// IsTransient reports whether another try may help.
func IsTransient(ctx context.Context, err error) bool {
	return ctx.Err() != nil || IsOutage(err)
}
