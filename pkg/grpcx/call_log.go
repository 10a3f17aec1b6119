package grpcx

import (
	"context"
	"errors"
	"log/slog"

	"github.com/grpc-ecosystem/go-grpc-middleware/v2/interceptors/logging"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
)

// loggedFields lists the fields of a line in their order, each with the middleware's key and with its name in the log.
var loggedFields = [][2]string{
	{"method", "method"},
	{"grpc.code", "code"},
	{"took", "took"},
	{"peer.address", "peer"},
	{"suppressed", "suppressed"},
	{"grpc.request.deadline", "deadline"},
	{"grpc.error", "error"},
}

// logCall hands the outcome of a call to the middleware's logging interceptor. That interceptor does not stand around
// the handler, because it allocates all fields before a call begins, and most calls are not logged.
func logCall(ctx context.Context, log *slog.Logger, level slog.Level, method string, err error, more logging.Fields) {
	message, code := "slow call", callCode(err)
	if err != nil {
		message, err = "call failed", errors.New(err.Error()) // The middleware takes a wrapped io.EOF for a success.
	}
	write := func(ctx context.Context, _ logging.Level, _ string, fields ...any) {
		log.LogAttrs(ctx, level, message, attributesOf(fields)...) //nolint:sloglint // It is one of two constants.
	}
	intercept := logging.UnaryServerInterceptor(logging.LoggerFunc(write),
		logging.WithLogOnEvents(logging.FinishCall), logging.WithCodes(func(error) codes.Code { return code }))
	outcome := func(context.Context, any) (any, error) { return nil, err }
	_, _ = intercept(logging.InjectFields(ctx, more), nil, &grpc.UnaryServerInfo{FullMethod: method}, outcome)
}

func attributesOf(fields logging.Fields) (all []slog.Attr) {
	for _, names := range loggedFields {
		for i := fields.Iterator(); i.Next(); {
			if key, value := i.At(); key == names[0] {
				all = append(all, slog.Any(names[1], value))
			}
		}
	}
	return all
}
