package rightstest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"text/tabwriter"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	reflection "google.golang.org/grpc/reflection/grpc_reflection_v1"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/testkit"
)

// Table calls methods with these names of resources.
type Table struct {
	Cluster *Cluster
	Names   map[rights.Kind]string
	// Cases are by service and method, such as "MessageService.Put".
	Cases map[string]Case
}

// Case says what the proto does not say about a method.
type Case struct {
	// Needs are those that the handler checks, about the table's names, and Request is one that has them.
	Needs   []authz.Need
	Request proto.Message
	// Lists is set for a method that leaves out what the caller may not see: its answer has this text, or lacks it.
	Lists string
	// Later is set where the first answer is the same for all accounts, and another test shows the rest.
	Later bool
	// Name takes the place of the table's names, for a method that would disturb the others.
	Name string
	// Last puts the method behind all others.
	Last bool
}

// row is one method.
type row struct {
	Case
	desc  protoreflect.MethodDescriptor
	name  string
	right authz.Right
}

// Methods returns all methods of Tandem's protos that the test binary has, except the admin API's methods. The proxy's
// tests walk these, because they need complete requests.
func Methods() (all []protoreflect.MethodDescriptor) {
	protoregistry.GlobalFiles.RangeFiles(func(f protoreflect.FileDescriptor) bool {
		if f.Package() == "tandem.admin.v1" {
			return true
		}
		for i := 0; i < f.Services().Len() && strings.HasPrefix(string(f.Package()), "tandem."); i++ {
			for methods, j := f.Services().Get(i).Methods(), 0; j < methods.Len(); j++ {
				all = append(all, methods.Get(j))
			}
		}
		return true
	})
	slices.SortStableFunc(all, func(a, b protoreflect.MethodDescriptor) int {
		return cmp.Compare(a.Parent().FullName(), b.Parent().FullName())
	})
	return all
}

func (x *Table) rows() (rows []row) {
	for _, m := range Methods() {
		r := row{desc: m, name: string(m.Parent().Name()) + "." + string(m.Name())}
		var err error
		if r.right, err = authz.RightOf(m); err != nil {
			x.Cluster.t.Fatal(err)
		}
		r.Case = x.Cases[r.name]
		r.Needs = slices.Concat(r.right.Needs, r.Needs)
		rows = append(rows, r)
	}
	return rows
}

func (x *Table) resource(r *row, kind rights.Kind) rights.Resource {
	return rights.Resource{Kind: kind, Name: cmp.Or(r.Name, x.Names[kind], "none")}
}

// Accounts returns, for each method, an account with the least that it needs, and for each of its needs one with
// every right but that.
func (x *Table) Accounts() (all []rights.Account) {
	all = append(all, x.Cluster.Account("everything", "All *"))
	for _, r := range x.rows() {
		with := x.Cluster.Account("with." + r.name)
		for i, n := range r.Needs {
			on := x.resource(&r, n.Kind)
			with.Rules = append(with.Rules, rights.Rule{Resource: on, Actions: cmp.Or(n.AnyOf&-n.AnyOf, rights.Sub)})
			without := x.Cluster.Account(fmt.Sprintf("without%d.%s", i, r.name), "All *")
			without.Rules = append(without.Rules, rights.Rule{Resource: on, Actions: cmp.Or(n.AnyOf, rights.All), Deny: true})
			if n.AnyOf == authz.See {
				without.Rules = append(without.Rules, rights.Rule{Resource: rights.Cluster("*"), Actions: rights.Get, Deny: true})
			}
			all = append(all, without)
		}
		all = append(all, with)
	}
	return all
}

// What a call has met.
const (
	passed   = "ok"
	denied   = "denied"
	filtered = "filtered"
)

// Run calls every method that the server shows, logs the table, and returns the number of its rows. The server must
// enforce the Accounts.
func (x *Table) Run(t *testing.T, title string, conn grpc.ClientConnInterface) int {
	t.Helper()
	served := x.services(t, conn)
	rows := slices.DeleteFunc(x.rows(), func(r row) bool { return !slices.Contains(served, string(r.desc.Parent().FullName())) })
	last := slices.DeleteFunc(slices.Clone(rows), func(r row) bool { return !r.Last })
	rows = append(slices.DeleteFunc(rows, func(r row) bool { return r.Last }), last...)
	var text strings.Builder
	w := tabwriter.NewWriter(&text, 0, 0, 2, ' ', 0)
	_, _ = fmt.Fprintln(w, "method\tno credentials\twrong secret\tother cluster key\twithout the right\twith it\tnode\tright")
	otherNode := New(t).Keys.NodeToken()
	for _, r := range rows {
		if r.right.ByHandler && (r.Request == nil || len(r.Needs) == 0) {
			t.Errorf("%s: its handler checks the right, so it needs a Case", r.name)
			continue
		}
		expect := func(who, token, want string) string {
			got, detail := x.call(t, conn, &r, token)
			if got != want {
				t.Errorf("%s: %s as %s: %s, want %s: %s", title, r.name, who, got, want, detail)
			}
			return got
		}
		with, without := r.callers()
		cells := []string{
			r.name, expect("anonymous", "", rights.ErrNoCredentials.Reason),
			expect("a wrong secret", rights.Token(Admin, "wrong"), rights.ErrBadCredentials.Reason),
			expect("a node of another cluster", otherNode, rights.ErrWrongKey.Reason), "-", "-",
		}
		for _, name := range without {
			cells[4] = expect(name, x.token(name), r.refusal())
		}
		if r.Later {
			cells[4] = "gets none"
		}
		if with != "" {
			cells[5] = expect(with, x.token(with), passed)
		}
		cells = append(cells, expect("a node", x.Cluster.Keys.NodeToken(), passed), r.right.Text)
		_, _ = fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	_ = w.Flush() // to memory
	t.Logf("%s, %d methods:\n%s", title, len(rows), text.String())
	return len(rows)
}

func (x *Table) token(account string) string {
	if account == rights.RootName {
		return x.Cluster.Keys.RootToken()
	}
	return As(account).Token()
}

// callers returns the weakest account that passes, if any does, and the strongest ones that do not.
func (r *row) callers() (with string, without []string) {
	switch {
	case r.right.Node:
		return "", []string{Admin, rights.RootName}
	case r.right.Super:
		return Admin, []string{"everything"}
	}
	for i := range r.Needs {
		without = append(without, fmt.Sprintf("without%d.%s", i, r.name))
	}
	return "with." + r.name, without
}

func (r *row) refusal() string {
	switch {
	case r.Lists != "":
		return filtered
	case r.Later:
		return passed
	}
	return denied
}

func withToken(ctx context.Context, token string) context.Context {
	if token == "" {
		return ctx
	}
	return metadata.AppendToOutgoingContext(ctx, grpcx.AuthorizationHeader, grpcx.BearerPrefix+token)
}

// services asks by reflection, which itself needs an account.
func (x *Table) services(t *testing.T, conn grpc.ClientConnInterface) (names []string) {
	t.Helper()
	list := func(token string) (*reflection.ServerReflectionResponse, error) {
		ctx, cancel := context.WithTimeout(withToken(t.Context(), token), testkit.Patience)
		defer cancel()
		stream, err := reflection.NewServerReflectionClient(conn).ServerReflectionInfo(ctx)
		if err != nil {
			return nil, err
		}
		_ = stream.Send(&reflection.ServerReflectionRequest{ // Recv says why it fails
			MessageRequest: &reflection.ServerReflectionRequest_ListServices{},
		})
		return stream.Recv()
	}
	if _, err := list(""); !errors.Is(grpcx.FromStatus(err), rights.ErrNoCredentials) {
		t.Errorf("reflection without credentials: %v", err)
	}
	resp, err := list(x.token("everything"))
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range resp.GetListServicesResponse().GetService() {
		names = append(names, s.GetName())
	}
	return names
}

func newMessage(t *testing.T, d protoreflect.MessageDescriptor) protoreflect.Message {
	t.Helper()
	kind, err := protoregistry.GlobalTypes.FindMessageByName(d.FullName())
	if err != nil {
		t.Fatal(err)
	}
	return kind.New()
}

// request has the names that the right is about, and nothing else.
func (x *Table) request(t *testing.T, r *row) proto.Message {
	t.Helper()
	if r.Request != nil {
		return proto.Clone(r.Request)
	}
	req := newMessage(t, r.desc.Input())
	for _, n := range r.right.Needs {
		m := req
		for i, f := range n.Path {
			name := protoreflect.ValueOfString(x.resource(r, n.Kind).Name)
			switch last := i == len(n.Path)-1; {
			case last && f.IsList():
				m.Mutable(f).List().Append(name)
			case last:
				m.Set(f, name)
			case !f.IsList():
				m = m.Mutable(f).Message()
			case m.Get(f).List().Len() == 0:
				m = m.Mutable(f).List().AppendMutable().Message()
			default:
				m = m.Get(f).List().Get(0).Message()
			}
		}
	}
	return req.Interface()
}

// call makes one call, and judges its first answer. Any error that the handler has made means that the caller passed.
func (x *Table) call(t *testing.T, conn grpc.ClientConnInterface, r *row, token string) (outcome, detail string) {
	t.Helper()
	ctx, cancel := context.WithTimeout(withToken(t.Context(), token), testkit.Patience)
	defer cancel()
	resp := newMessage(t, r.desc.Output()).Interface()
	err := grpcx.FromStatus(invoke(ctx, conn, r.desc, string(r.desc.Name()), x.request(t, r), resp))
	detail = prototext.Format(resp)
	if err != nil {
		detail = err.Error()
	}
	account, _, _ := strings.Cut(token, ":")
	switch reason := errdefs.ReasonOf(err); {
	case strings.Contains(detail, rights.ErrDenied.Msg): // also in the status of one item
		if !strings.Contains(detail, "account="+account) || !strings.Contains(detail, "action=") ||
			!strings.Contains(detail, "resource=") || !r.right.Node && !strings.Contains(detail, "tandemctl ") {
			return "a denial that does not help", detail
		}
		return denied, detail
	case errdefs.ClassOf(err) == errdefs.Unauthenticated, strings.HasPrefix(reason, "RPC_"), strings.HasPrefix(reason, "RIGHT"),
		reason == grpcx.ReasonUnreachable, errdefs.ClassOf(err) == errdefs.Internal, err != nil && r.Lists != "":
		return reason, detail
	case !strings.Contains(detail, r.Lists):
		return filtered, detail
	}
	return passed, detail
}

func invoke(
	ctx context.Context, conn grpc.ClientConnInterface, m protoreflect.MethodDescriptor, name string, req, resp any,
) error {
	path := "/" + string(m.Parent().FullName()) + "/" + name
	if !m.IsStreamingServer() && !m.IsStreamingClient() {
		return conn.Invoke(ctx, path, req, resp)
	}
	s, err := conn.NewStream(ctx, &grpc.StreamDesc{ServerStreams: m.IsStreamingServer(), ClientStreams: m.IsStreamingClient()}, path)
	if err != nil {
		return err
	}
	_, _ = s.SendMsg(req), s.CloseSend() // RecvMsg says why they fail
	if err := s.RecvMsg(resp); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}
