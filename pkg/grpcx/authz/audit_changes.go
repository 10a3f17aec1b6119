package authz

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
)

// onlyAuditUnary records the calls of a method that need no check.
func (m *method) onlyAuditUnary(next grpc.MethodHandler) grpc.MethodHandler {
	return func(srv any, ctx context.Context, decode func(any) error, outer grpc.UnaryServerInterceptor) (any, error) {
		return next(srv, ctx, decode,
			func(ctx context.Context, req any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler) (any, error) {
				return outer(ctx, req, info, func(ctx context.Context, req any) (any, error) {
					c := m.g.callerOf(ctx, m.name).begin()
					who := c.actorOf(ctx)
					resp, err := handler(who.passOn(ctx), req)
					m.audit(c, who, req, err)
					return resp, err
				})
			})
	}
}

// onlyAuditStream is onlyAuditUnary for a stream.
func (m *method) onlyAuditStream(next grpc.StreamHandler) grpc.StreamHandler {
	return func(srv any, ss grpc.ServerStream) error {
		c := m.g.callerOf(ss.Context(), m.name).begin()
		who := c.actorOf(ss.Context())
		s := &auditedStream{ServerStream: ss, ctx: who.passOn(ss.Context())}
		err := next(srv, s)
		m.audit(c, who, s.request.get(), err)
		return err
	}
}

// auditedStream keeps the first request.
type auditedStream struct {
	grpc.ServerStream
	ctx     context.Context //nolint:containedctx // a stream has one
	request firstRequest
}

func (s *auditedStream) Context() context.Context { return s.ctx }

func (s *auditedStream) RecvMsg(req any) error {
	err := s.ServerStream.RecvMsg(req)
	if err == nil {
		s.request.keep(req)
	}
	return err
}

// firstRequest holds the first request of a stream. A handler may receive on a goroutine that outlasts it, so a
// request can arrive while the call is audited.
type firstRequest struct{ kept atomic.Pointer[any] }

func (f *firstRequest) keep(req any) {
	if f.kept.Load() == nil {
		f.kept.Store(new(req))
	}
}

// get returns nil if no request has arrived.
func (f *firstRequest) get() any {
	if req := f.kept.Load(); req != nil {
		return *req
	}
	return nil
}

// maxAuditedFields bounds the values that one line names.
const maxAuditedFields = 64

// fieldsOf lists the values that a request sets, such as `topic.name="orders" topic.perm=4`. It leaves out secrets, and
// bytes such as the content of a file.
func fieldsOf(request proto.Message) string {
	var list fieldList
	list.addMessage("", request.ProtoReflect())
	if len(list) > maxAuditedFields {
		list = append(list[:maxAuditedFields], "...")
	}
	return strings.Join(list, " ")
}

// fieldList has texts of the form path=value.
type fieldList []string

func (l *fieldList) addMessage(prefix string, m protoreflect.Message) {
	for i, fields := 0, m.Descriptor().Fields(); i < fields.Len(); i++ {
		f := fields.Get(i)
		if !m.Has(f) || isSecret(f) || f.Kind() == protoreflect.BytesKind {
			continue
		}
		switch path, value := prefix+string(f.Name()), m.Get(f); {
		case f.IsMap():
			entries := map[string]protoreflect.Value{}
			value.Map().Range(func(key protoreflect.MapKey, v protoreflect.Value) bool {
				entries[key.String()] = v
				return true
			})
			for _, key := range slices.Sorted(maps.Keys(entries)) {
				l.addValue(fmt.Sprintf("%s[%q]", path, clip(key)), f.MapValue(), entries[key])
			}
		case f.IsList():
			for j := range value.List().Len() {
				l.addValue(path, f, value.List().Get(j))
			}
		default:
			l.addValue(path, f, value)
		}
	}
}

func (l *fieldList) addValue(path string, f protoreflect.FieldDescriptor, value protoreflect.Value) {
	switch {
	case len(*l) > maxAuditedFields:
	case f.Message() != nil:
		l.addMessage(path+".", value.Message())
	case f.Enum() != nil && f.Enum().Values().ByNumber(value.Enum()) != nil:
		*l = append(*l, path+"="+string(f.Enum().Values().ByNumber(value.Enum()).Name()))
	case f.Kind() == protoreflect.StringKind:
		*l = append(*l, path+"="+strconv.Quote(clip(value.String())))
	default:
		*l = append(*l, path+"="+value.String())
	}
}

func isSecret(f protoreflect.FieldDescriptor) bool {
	options, _ := f.Options().(*descriptorpb.FieldOptions)
	return options.GetDebugRedact() || f.Kind() == protoreflect.StringKind && strings.Contains(string(f.Name()), "secret")
}
