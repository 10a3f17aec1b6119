package adminapi

import (
	"context"
	"errors"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
)

const reasonPartial = "PARTIAL_FAILURE"

// validText makes a text fit for a protobuf string.
func validText(text string) string { return strings.ToValidUTF8(text, "\uFFFD") }

// failureOf returns an error with all its causes, so that ErrorOf can rebuild it. It returns nil for nil.
func failureOf(err error) *adminv1.Failure {
	if err == nil {
		return nil
	}
	f := &adminv1.Failure{Code: int32(grpcx.CodeOf(errdefs.ClassOf(err)))}
	causes := []error{errors.Unwrap(err)}
	switch e := err.(type) { //nolint:errorlint // Each level of the error is converted by itself.
	case *admin.PartialError:
		f.DoneBrokers, causes = e.Done, e.Unwrap()
		if len(e.Done) > 0 {
			f.Reason = reasonPartial
		}
	case *admin.BrokerError:
		f = failureOf(e.Err)
		f.Broker = e.Broker
		return f
	case *errdefs.Error:
		f.Reason, f.Message, f.Remedy, f.Field = e.Reason, validText(e.Msg), validText(e.Remedy), validText(e.Field)
		f.Metadata = make(map[string]string, len(e.Meta))
		for key, value := range e.Meta {
			f.Metadata[key] = validText(value)
		}
	case interface{ Unwrap() []error }:
		causes = e.Unwrap()
	default:
		f.Message = validText(err.Error())
	}
	for _, cause := range causes {
		if cause != nil {
			f.Causes = append(f.Causes, failureOf(cause))
		}
	}
	return f
}

// ErrorOf returns the error that a failure describes, or nil for nil.
func ErrorOf(f *adminv1.Failure) error {
	if f == nil {
		return nil
	}
	if listsBrokerGroups(f) {
		return Missing(f.GetDoneBrokers(), f.GetCauses())
	}
	var causes []error
	for _, cause := range f.GetCauses() {
		causes = append(causes, ErrorOf(cause))
	}
	cause, code := errors.Join(causes...), codes.Code(f.GetCode())
	if len(causes) == 1 {
		cause = causes[0]
	}
	switch {
	case f.GetReason() != "":
		return &errdefs.Error{
			Class: grpcx.ClassOf(code), Reason: f.GetReason(), Msg: f.GetMessage(),
			Remedy: f.GetRemedy(), Field: f.GetField(), Meta: f.GetMetadata(), Cause: cause,
		}
	case cause != nil && f.GetMessage() == "":
		return cause
	case cause == nil && code == codes.DeadlineExceeded:
		cause = context.DeadlineExceeded
	case cause == nil && code == codes.Canceled:
		cause = context.Canceled
	}
	return &plainError{f.GetMessage(), cause}
}

// listsBrokerGroups reports whether a failure has no text of its own, and consists of the failures of broker groups.
func listsBrokerGroups(f *adminv1.Failure) bool {
	return f.GetMessage() == "" && len(f.GetCauses()) > 0 && f.GetCauses()[0].GetBroker() != ""
}

// plainError is an error without a reason. Its text includes its cause's text.
type plainError struct {
	text  string
	cause error
}

func (e *plainError) Error() string { return e.text }
func (e *plainError) Unwrap() error { return e.cause }

// missingOf takes the error of a read. If some broker groups have answered, it returns the others for the response's
// field `missing`, and no error.
func missingOf(err error) ([]*adminv1.Failure, error) {
	if partial, ok := errors.AsType[*admin.PartialError](err); ok && len(partial.Done) > 0 {
		return failureOf(partial).GetCauses(), nil
	}
	return nil, err
}

// Missing returns a response's field `missing` as an *admin.PartialError, or nil if no broker group is missing.
func Missing(asked []string, missing []*adminv1.Failure) error {
	if len(missing) == 0 {
		return nil
	}
	partial := &admin.PartialError{Done: slices.Clone(asked)}
	for _, f := range missing {
		partial.Failed = append(partial.Failed, &admin.BrokerError{Broker: f.GetBroker(), Err: ErrorOf(f)})
		partial.Done = slices.DeleteFunc(partial.Done, func(name string) bool { return name == f.GetBroker() })
	}
	return partial
}
