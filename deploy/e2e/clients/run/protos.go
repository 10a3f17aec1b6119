package run

import (
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"regexp"
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/types/descriptorpb"

	"github.com/tandemlog/tandem/deploy/e2e/clients"
	"github.com/tandemlog/tandem/deploy/e2e/internal/must"
	"github.com/tandemlog/tandem/deploy/e2e/rig"
	v2 "github.com/tandemlog/tandem/gen/apache/rocketmq/v2"
)

const printDescriptors = `
import sys
from google.protobuf.descriptor_pb2 import FileDescriptorSet
from rocketmq.grpc_protocol import definition_pb2, service_pb2
files = FileDescriptorSet()
for module in definition_pb2, service_pb2:
    module.DESCRIPTOR.CopyToProto(files.file.add())
sys.stdout.buffer.write(files.SerializeToString())
`

// leftOut are the calls that no server implements, with their types.
var leftOut = regexp.MustCompile(`\.(PullMessage|UpdateOffset|GetOffset|QueryOffset)(Request|Response|Policy)?$`)

// compareProtos checks that Tandem's definition of the protocol is the one that the Python client carries: the same
// messages, enums and calls, with the same names, numbers, types, presence and oneofs.
func compareProtos(ctx context.Context, python *clients.Client, r *rig.Report) {
	cmd := exec.CommandContext(ctx, python.Interpreter(), "-c", printDescriptors)
	cmd.Env, cmd.Stderr = append(os.Environ(), "HOME="+python.Dir), os.Stderr // the import opens a log there
	out := must.Get(cmd.Output())
	var set descriptorpb.FileDescriptorSet
	must.Dof(proto.Unmarshal(out, &set), "read the descriptors of %s", python.Name)
	theirs := definitions(set.GetFile()...)
	ours := definitions(protodesc.ToFileDescriptorProto(v2.File_apache_rocketmq_v2_definition_proto),
		protodesc.ToFileDescriptorProto(v2.File_apache_rocketmq_v2_service_proto))
	all := maps.Clone(ours)
	maps.Copy(all, theirs)
	var different []string
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if !proto.Equal(ours[name], theirs[name]) && !leftOut.MatchString(name) {
			different = append(different, fmt.Sprintf("%s is %v, and in the client %v", name, ours[name], theirs[name]))
		}
	}
	r.None(fmt.Sprintf("of %d definitions, unlike those of %s", len(ours), python.Name), different)
}

// definitions returns messages, enums and calls by their full names, without what depends on the compiler.
func definitions(files ...*descriptorpb.FileDescriptorProto) map[string]proto.Message {
	all := map[string]proto.Message{}
	for _, f := range files {
		prefix := f.GetPackage() + "."
		for _, m := range f.GetMessageType() {
			dropJSONNames(m)
			all[prefix+m.GetName()] = m
		}
		for _, e := range f.GetEnumType() {
			all[prefix+e.GetName()] = e
		}
		for _, s := range f.GetService() {
			for _, m := range s.GetMethod() {
				m.Options = nil
				all[prefix+s.GetName()+"."+m.GetName()] = m
			}
		}
	}
	return all
}

func dropJSONNames(m *descriptorpb.DescriptorProto) {
	for _, f := range m.GetField() {
		f.JsonName = nil
	}
	for _, nested := range m.GetNestedType() {
		dropJSONNames(nested)
	}
}
