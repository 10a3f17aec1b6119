package requests

import (
	"context"

	"github.com/tandemlog/tandem/pkg/rocketmq/remoting/frame"
	"github.com/tandemlog/tandem/services/proxy/internal/classic/wire"
)

// Type describes the requests with one code: their handler, their right, and their entry in the manual.
type Type struct {
	Code int32
	Name string // as in RocketMQ's RequestCode
	// Handler is nil for a request that is not supported, and for sends and pulls, which may be answered later.
	Handler func(context.Context, *Request) (wire.Answer, error)
	Right   Right
	// CodeForError chooses the code for an error; nil: CodeOf.
	CodeForError func(*Request, error) wire.Code
	// RunsOnReader says that the connection's reader runs the handler, which must not wait, even while the proxy stops.
	RunsOnReader bool
	// IsFromProducer says that producers need the request, so a stopping proxy does not refuse it.
	IsFromProducer bool
	// IsAdminChange says that the request is audited, and needs classic.allowAdmin unless rights are enforced.
	IsAdminChange    bool
	About            string // describes the request in the manual
	TandemctlCommand string // the command of tandemctl that does the same
	// UnsupportedAdvice says what to do in place of a request that is not supported.
	UnsupportedAdvice string
}

// IsSupported reports whether the proxy carries such requests out.
func (k *Type) IsSupported() bool {
	return k.Handler != nil || wire.IsSend(k.Code) || wire.IsPull(k.Code)
}

// UnsupportedError returns the error for a request that is not supported.
func (k *Type) UnsupportedError(code int32) error {
	return wire.Refuse(wire.NotSupported, "request type %d not supported: %s", code, k.UnsupportedAdvice)
}

// errorAnswer returns the answer for an error.
func (k *Type) errorAnswer(r *Request, err error) wire.Answer {
	a := wire.Answer{Code: CodeOf(err), Remark: RemarkOf(err)}
	if k.CodeForError != nil {
		a.Code = k.CodeForError(r, err)
	}
	if a.Code == wire.Success && r.Language == frame.CPP { // Only the query of an offset answers an error so.
		a.Fields = wire.OffsetAnswer(wire.CPPUnknownOffset).Fields
	}
	return a
}
