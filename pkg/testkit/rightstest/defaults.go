package rightstest

import (
	"context"
	_ "embed"
	"strings"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/testkit"
)

//go:embed defaults.txt
var decisions string

// Outsider is a caller without credentials, at a server with default settings.
type Outsider struct {
	// Address is where it calls from.
	Address string
	// HasKey says that the server has a cluster key.
	HasKey bool
	// Far says that the address is public.
	Far bool
}

// Outsiders returns each kind of caller that must not administer, by a name for its test.
func Outsiders() map[string]Outsider {
	return map[string]Outsider{
		"neighbour":                    {Address: "10.255.0.9", HasKey: true},
		"neighbour of a keyless node":  {Address: "10.255.0.9"},
		"local relay":                  {Address: "127.0.0.1", HasKey: true},
		"the internet":                 {Address: "203.0.113.9", HasKey: true, Far: true},
		"the internet, a keyless node": {Address: "2001:db8::9", Far: true},
	}
}

// MayCall returns the decision of defaults.txt about a call. The test fails if there is none.
func (o Outsider) MayCall(t *testing.T, call string) bool {
	t.Helper()
	for line := range strings.Lines(decisions) {
		if decision, name, _ := strings.Cut(strings.TrimSpace(line), " "); name == call {
			return decision == "public" || decision == "open" && !o.Far
		}
	}
	t.Errorf("defaults.txt has no decision about %s", call)
	return false
}

// Walk sends an empty request to each gRPC method of the test binary, and expects the decisions of defaults.txt from
// those that the server has. It returns their names.
func (o Outsider) Walk(t *testing.T, conn grpc.ClientConnInterface) (walked []string) {
	t.Helper()
	var all []protoreflect.MethodDescriptor
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		for i := range f.Services().Len() {
			for methods, j := f.Services().Get(i).Methods(), 0; j < methods.Len(); j++ {
				all = append(all, methods.Get(j))
			}
		}
		return true
	})
	for _, m := range all {
		name := string(m.FullName())
		if unknown, _ := tryMethod(t, conn, m, "Absent", testkit.Patience); strings.Contains(unknown, "unknown service") {
			continue
		}
		walked = append(walked, name)
		allowed, patience := o.MayCall(t, name), testkit.Patience
		if allowed && m.IsStreamingServer() {
			patience = 200 * time.Millisecond // It may have nothing to say.
		}
		answer, err := tryMethod(t, conn, m, string(m.Name()), patience)
		reason := errdefs.ReasonOf(err)
		refused := errdefs.ClassOf(err) == errdefs.Unauthenticated || strings.Contains(answer, authz.ErrAddress.Msg) ||
			reason == authz.ErrOff.Reason || reason == "RPC_UNIMPLEMENTED" && !allowed
		if keylessAPI := !o.HasKey && reason == "ADMIN_API_OFF"; refused == allowed && !keylessAPI {
			t.Errorf("%s is refused: %t; the answer: %s", name, refused, answer)
		}
	}
	return walked
}

// tryMethod calls a method of m's service with m's messages, and returns the first answer or the error as a text too.
func tryMethod(
	t *testing.T, conn grpc.ClientConnInterface, m protoreflect.MethodDescriptor, name string, patience time.Duration,
) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "x-mq-client-id", "walk"), patience)
	defer cancel()
	resp := newMessage(t, m.Output()).Interface()
	err := invoke(ctx, conn, m, name, newMessage(t, m.Input()).Interface(), resp)
	if err != nil {
		return err.Error(), grpcx.FromStatus(err)
	}
	return prototext.Format(resp), nil
}
