package core

import (
	"cmp"
	"strings"

	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/coordinator"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

const (
	adviceInOutage = "try again; if this lasts, see `tandemctl status` and the proxy's log"
	adviceOnSize   = "send less at a time, or raise maxMessageSize of the proxy and the storage"
)

// advice replaces, by reason, the remedies that are meant for the caller of a node. That caller is the proxy: an
// application has neither its connections, nor its calls, nor the options of Tandem's Go client.
var advice = map[string]string{
	client.ErrOutcomeUnknown.Reason: "send the message again if its consumers can tolerate a duplicate",
	grpcx.ReasonMessageTooLarge:     adviceOnSize,
	"MESSAGE_LARGER_THAN_REPLY":     adviceOnSize,
	grpcx.ReasonUnreachable:         adviceInOutage,
	grpcx.ErrDraining.Reason:        adviceInOutage,
	coordinator.ErrOtherLog.Reason:  adviceInOutage,
	"COORDINATOR_CHANGED":           adviceInOutage,
	"IN_SYNC_REPLICAS_NOT_ENOUGH":   adviceInOutage,
	"KEY_REMOVED":                   adviceInOutage,
	"REPEAT_LITE_TOPICS":            adviceInOutage,
	"REPLAY_REPORTS":                adviceInOutage,
	"STOPPING":                      adviceInOutage,
}

// Explain returns the text of an error for one of RocketMQ's clients. The proxy's log gets the error itself.
func Explain(err error) string {
	text, instead, hasRemedy := err.Error(), "", false
	eachCause(err, func(e *errdefs.Error) {
		better, replaced := advice[e.Reason]
		if !replaced {
			hasRemedy = hasRemedy || e.Remedy != ""
			return
		}
		if e.Remedy != "" {
			text = strings.Replace(text, e.Error(), e.WithRemedy("").Error(), 1)
		}
		if !hasRemedy {
			instead = cmp.Or(instead, "; "+better)
		}
	})
	return text + instead
}

// eachCause visits the errors of Tandem in the tree of err, the outer ones first.
func eachCause(err error, visit func(*errdefs.Error)) {
	switch e := err.(type) { //nolint:errorlint // errors.As would find only the first
	case *errdefs.Error:
		visit(e)
		eachCause(e.Cause, visit)
	case interface{ Unwrap() error }:
		eachCause(e.Unwrap(), visit)
	case interface{ Unwrap() []error }:
		for _, one := range e.Unwrap() {
			eachCause(one, visit)
		}
	}
}
