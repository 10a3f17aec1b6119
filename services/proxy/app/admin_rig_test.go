package app

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/services/internal/adminapi"
)

// adminMethods returns all methods of the admin API by their names, which are unique.
func adminMethods() map[string]protoreflect.MethodDescriptor {
	all := map[string]protoreflect.MethodDescriptor{}
	protoregistry.GlobalFiles.RangeFilesByPackage(adminPackage, func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			for methods, j := f.Services().Get(i).Methods(), 0; j < methods.Len(); j++ {
				all[string(methods.Get(j).Name())] = methods.Get(j)
			}
		}
		return true
	})
	return all
}

// named puts the rig's name in the place of each $.
func (r *rig) named(text string) string { return strings.ReplaceAll(text, "$", r.name.GetName()) }

// admin calls a method with a request in text form, and returns its responses as text. It ends a watch after the first.
func (r *rig) admin(method, request string) (string, error) {
	r.t.Helper()
	m := adminMethods()[method]
	req := dynamicpb.NewMessage(m.Input())
	r.must(prototext.Unmarshal([]byte(r.named(request)), req))
	if c := r.account; c.key != "" {
		r = r.by(login{token: rights.Token(c.key, c.secret)})
	}
	ctx, cancel := context.WithCancel(r.ctx())
	defer cancel()
	stream, err := adminapi.Conn{ClientConnInterface: r.conn}.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true},
		fmt.Sprintf("/%s/%s", m.Parent().FullName(), method))
	r.must(err)
	_, _ = stream.SendMsg(req), stream.CloseSend() // RecvMsg says why they fail.
	var shown strings.Builder
	for {
		response := dynamicpb.NewMessage(m.Output())
		if err = stream.RecvMsg(response); errors.Is(err, io.EOF) {
			return shown.String(), nil
		}
		shown.WriteString(prototext.Format(response))
		if err != nil || strings.HasPrefix(method, "Watch") {
			return shown.String(), err
		}
	}
}

// adminSays expects an answer with all the texts, and returns it.
func (r *rig) adminSays(method, request string, texts ...string) string {
	r.t.Helper()
	got, err := r.admin(method, request)
	r.must(err)
	for _, text := range texts {
		if !strings.Contains(got, r.named(text)) {
			r.t.Errorf("the answer to %s %s lacks %q: %s", method, request, text, got)
		}
	}
	return got
}

// adminFails expects an error with a reason, and no response before it.
func (r *rig) adminFails(method, request, reason string) {
	r.t.Helper()
	if got, err := r.admin(method, request); got != "" || errdefs.ReasonOf(err) != reason {
		r.t.Errorf("%s %.100s: got %q, %v; want %s", method, request, got, err, reason)
	}
}
