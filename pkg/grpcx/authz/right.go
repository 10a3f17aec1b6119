package authz

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	authzv1 "github.com/tandemlog/tandem/gen/tandem/authz/v1"
	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/rights"
)

// ErrNoRight keeps a server from starting: one of its methods declares no right, or one that cannot be read.
var ErrNoRight = errdefs.New(errdefs.Internal, "METHOD_WITHOUT_RIGHT", "a method declares no usable right").
	WithRemedy("give it the option (tandem.authz.v1.right), which proto/tandem/authz/v1/right.proto explains")

// level is the kind of caller that a method needs.
type level uint8

const (
	anyAccount level = iota
	superOnly
	nodeOnly
)

func (l level) admits(id *rights.Identity) bool {
	return l == anyAccount || id.IsNode() || l == superOnly && id.IsSuper()
}

// Right is what a method declares in its proto.
type Right struct {
	Text        string
	Super, Node bool
	Strict      bool
	Reserved    bool // it needs credentials in every mode but Off
	ByHandler   bool
	DeadLetters bool // dead letters of the caller's groups need no right on their topic
	Needs       []Need
}

// Need is any of some actions, on the server's cluster or ledger, or on each name in a field of the request.
type Need struct {
	AnyOf rights.Action // or See
	Kind  rights.Kind
	// Path leads from the request to a string; empty for a cluster or ledger.
	Path []protoreflect.FieldDescriptor
}

// RightOf returns the right of a method, or ErrNoRight.
func RightOf(m protoreflect.MethodDescriptor) (Right, error) {
	text, _ := proto.GetExtension(m.Options(), authzv1.E_Right).(string)
	r, err := parseRight(text, m.Input())
	if err != nil {
		return r, ErrNoRight.With("method", m.FullName()).Wrap(err)
	}
	return r, nil
}

func parseRight(text string, request protoreflect.MessageDescriptor) (Right, error) {
	r, account := Right{Text: text}, false
	for clause := range strings.SplitSeq(text, ";") {
		switch clause = strings.TrimSpace(clause); {
		case r.ByHandler:
			return r, errors.New("the clause of the handler is not the last")
		case clause == "account":
			account = true
		case clause == "super":
			r.Super = true
		case clause == "node":
			r.Node = true
		case clause == "strict":
			r.Strict = true
		case clause == "reserved":
			r.Reserved = true
		case clause == "own dead letters":
			r.DeadLetters = true
		case strings.HasPrefix(clause, "handler: "):
			r.ByHandler = true
		default:
			n, err := parseNeed(clause, request)
			if err != nil {
				return r, fmt.Errorf("clause %q: %w", clause, err)
			}
			r.Needs = append(r.Needs, n)
		}
	}
	if !account && !r.Super && !r.Node && !r.ByHandler && len(r.Needs) == 0 {
		return r, errors.New("it does not say who may call")
	}
	return r, nil
}

func parseNeed(clause string, request protoreflect.MessageDescriptor) (n Need, err error) {
	actions, resource, _ := strings.Cut(clause, " ")
	if actions != "See" {
		if n.AnyOf, err = rights.ParseActions(strings.Split(actions, "/")...); err != nil {
			return n, err
		}
	}
	kind, field, _ := strings.Cut(resource, ":{")
	field, closed := strings.CutSuffix(field, "}")
	switch {
	case resource == "Cluster":
		n.Kind = rights.ClusterKind
	case resource == "Ledger":
		n.Kind = rights.LedgerKind
	case kind == "Topic" && closed:
		n.Kind = rights.TopicKind
		n.Path, err = pathTo(field, request)
	case kind == "Group" && closed:
		n.Kind = rights.GroupKind
		n.Path, err = pathTo(field, request)
	default:
		err = errors.New("the resource is none of Cluster, Ledger, Topic:{field} and Group:{field}")
	}
	return n, err
}

func pathTo(field string, in protoreflect.MessageDescriptor) (path []protoreflect.FieldDescriptor, err error) {
	for name := range strings.SplitSeq(field, ".") {
		var f protoreflect.FieldDescriptor
		if in != nil {
			f = in.Fields().ByName(protoreflect.Name(name))
		}
		if f == nil || f.IsMap() {
			return nil, fmt.Errorf("the request has no field %s, or it is a map", field)
		}
		path, in = append(path, f), f.Message()
	}
	if path[len(path)-1].Kind() != protoreflect.StringKind {
		return nil, fmt.Errorf("the field %s is no string", field)
	}
	return path, nil
}

func (r *Right) level() level {
	switch {
	case r.Node:
		return nodeOnly
	case r.Super:
		return superOnly
	}
	return anyAccount
}

// administers reports whether calls belong into the audit log.
func (r *Right) administers() bool {
	for _, n := range r.Needs {
		if n.AnyOf != See && n.AnyOf&^(rights.Create|rights.Update|rights.Delete) == 0 {
			return true
		}
	}
	return r.Super
}

// field returns the path as the proto writes it.
func (n *Need) field() string {
	names := make([]string, len(n.Path))
	for i, f := range n.Path {
		names[i] = string(f.Name())
	}
	return strings.Join(names, ".")
}

// eachName calls f with each name at the end of the path, until it fails. A message that is missing has an empty name.
func eachName(m protoreflect.Message, path []protoreflect.FieldDescriptor, f func(string) error) error {
	visit := func(v protoreflect.Value) error {
		if len(path) == 1 {
			return f(v.String())
		}
		return eachName(v.Message(), path[1:], f)
	}
	v := m.Get(path[0])
	if !path[0].IsList() {
		return visit(v)
	}
	list := v.List()
	for i := range list.Len() {
		if err := visit(list.Get(i)); err != nil {
			return err
		}
	}
	return nil
}
