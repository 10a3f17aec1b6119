package app

import (
	"strings"
	"testing"

	"google.golang.org/grpc/codes"
	grpcstatus "google.golang.org/grpc/status"

	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

// expectLiteRefusal checks the calls by which a consumer gets messages.
func (r *rig) expectLiteRefusal() {
	r.t.Helper()
	r.expect(v2.Code_UNSUPPORTED)(r.queryRoute())
	r.expect(v2.Code_UNSUPPORTED)(r.receive(&request{}))
	r.expect(v2.Code_UNSUPPORTED)(r.QueryAssignment(r.ctx(),
		&v2.QueryAssignmentRequest{Topic: r.name, Group: r.name, Endpoints: endpoints}))
}

func TestALiteConsumerDoesNotStart(t *testing.T) {
	t.Parallel()
	for _, kind := range []v2.ClientType{v2.ClientType_LITE_PUSH_CONSUMER, v2.ClientType_LITE_SIMPLE_CONSUMER} {
		r := newRig(t, "NORMAL")
		r.send(r.message("of another session", nil))
		settings := r.consumerSettings()
		settings.ClientType = &kind
		stream, answer, err := greet(r.ctx(), r, settings)
		if r.must(err); answer != nil {
			t.Fatalf("%v gets the settings %v", kind, answer)
		}
		if _, err := stream.Recv(); grpcstatus.Code(err) != codes.InvalidArgument ||
			!strings.Contains(err.Error(), "lite topics are not supported") {
			t.Errorf("the stream of a %v ends with %v", kind, err)
		}
		r.expectLiteRefusal()

		other := r.twin() // it has not seen the settings
		r.expect(v2.Code_UNSUPPORTED)(other.Heartbeat(r.ctx(), &v2.HeartbeatRequest{Group: r.name, ClientType: kind}))
		other.expectLiteRefusal()
		r.expect(v2.Code_OK)(r.receiveWith(r.as("ordinary"), &request{}))
	}
}
