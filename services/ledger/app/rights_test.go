package app

import (
	"context"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
	"github.com/tandemlog/tandem/pkg/client/ledger"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/rights"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/service/servicetest"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/pkg/testkit/rightstest"
)

// as makes the harness call the node with these credentials.
func (s *testNode) as(who grpcx.Credentials) *testNode {
	s.t.Helper()
	s.hangUp()
	var err error
	if s.conn, err = grpcx.Dial(s.cfg.Listen, grpcx.ClientOptions{Credentials: who}); err != nil {
		s.t.Fatal(err)
	}
	return s
}

// guardedLeader starts a group that enforces rights. The last node gets lastKeys.
func guardedLeader(t *testing.T, n int, keys, lastKeys *rightstest.Cluster) []*testNode {
	t.Helper()
	group := newGroup(t, n)
	for i, s := range group {
		k := keys
		if i == n-1 {
			k = lastKeys
		}
		s.cfg.Rights = k.Section(authz.Enforce)
		s.bootstrap().start().as(authz.Node(k.Keys))
	}
	hurry(group)
	newClient(t).put(group, "first")
	return group
}

func TestRightsOfEveryMethod(t *testing.T) {
	t.Parallel()
	keys := rightstest.New(t)
	s := guardedLeader(t, 1, keys, keys)[0]
	table := &rightstest.Table{Cluster: keys, Names: map[rights.Kind]string{rights.LedgerKind: s.cfg.Group}}
	s.app.rights.Install(keys.Document(table.Accounts()...))
	want := 0
	for _, m := range rightstest.Methods() {
		if m.ParentFile().Package() == "tandem.ledger.v1" {
			want++
		}
	}
	if n := table.Run(t, "ledger", s.as(nil).conn); n < want {
		t.Errorf("%d rows for %d methods", n, want)
	}
}

func TestRightsMemberWithAnotherKey(t *testing.T) {
	t.Parallel()
	group := guardedLeader(t, 3, rightstest.New(t), rightstest.New(t))
	first, other := leader(t, group), group[2]
	led := first.await("the refusal of the third member", func(s *ledgerv1.StatusResponse) bool {
		return strings.Contains(s.String(), rights.ErrWrongKey.Msg)
	})
	// It stands for election in a higher term, as if its leader had asked it to.
	_, err := other.election().TakeLeadership(t.Context(), &ledgerv1.TakeLeadershipRequest{
		Envelope: &ledgerv1.Envelope{Group: other.cfg.Group, From: first.cfg.SelfID, To: other.cfg.SelfID, Term: led.GetTerm()},
	})
	testkit.Must(t, err)
	first.await("its refused request for a vote", func(s *ledgerv1.StatusResponse) bool {
		return s.GetRights().GetDenials() > led.GetRights().GetDenials()
	})
	if now, its := first.status(), other.status(); now.GetTerm() != led.GetTerm() || now.GetLeader() != first.cfg.SelfID ||
		its.GetLeader() == other.cfg.SelfID || its.GetLastIndex() >= 0 {
		t.Errorf("the leader: %v\nthe member with another key: %v", now, its)
	}
}

func TestRightsRotationOfTheKey(t *testing.T) {
	t.Parallel()
	keys, next := rightstest.New(t), rightstest.New(t)
	group := guardedLeader(t, 3, keys, keys)
	first, appender := leader(t, group), newClient(t)
	term := first.status().GetTerm()
	conn, err := grpcx.Dial(group[0].cfg.Listen, grpcx.ClientOptions{Credentials: authz.Node(keys.Keys)})
	testkit.Must(t, err)
	defer conn.Close()
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	pushes, err := ledgerv1.NewPushServiceClient(conn).Push(ctx)
	testkit.Must(t, err)

	for i, listed := range [][]string{{keys.Key, next.Key}, {next.Key, keys.Key}, {next.Key}} {
		ids := keys.List(listed...)
		for _, s := range group {
			if i == 1 {
				s.as(authz.Node(next.Keys))
			}
			s.await("the keys", func(s *ledgerv1.StatusResponse) bool {
				return slices.Equal(s.GetRights().GetKeyIds(), ids)
			})
		}
		index := appender.put(group, "entry").GetIndex()
		for _, s := range group {
			s.await("the entry", func(s *ledgerv1.StatusResponse) bool { return s.GetLastIndex() >= index })
		}
	}
	if _, err := pushes.Recv(); !errors.Is(err, rights.ErrKeyRemoved) {
		t.Errorf("a stream of pushes with the removed key: %v", err)
	}
	if now := first.status(); now.GetTerm() != term {
		t.Errorf("the term was %d: %v", term, now)
	}
}

func TestRightsQuotasAndRevocation(t *testing.T) {
	t.Parallel()
	keys := rightstest.New(t)
	s := guardedLeader(t, 1, keys, keys)[0]
	app := keys.Account("app", "Pub,Sub Ledger:test")
	app.Quota = rights.Quota{SendBytes: 10, ReceiveBytes: 2000}
	s.app.rights.Install(keys.Document(app))
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	c, body := s.as(rightstest.As("app")).ledger(), make([]byte, 600)
	done, err := c.AppendBatch(ctx, &ledgerv1.AppendBatchRequest{Bodies: [][]byte{body, body, body, body, body}})
	testkit.Must(t, err)
	if _, err := c.Append(ctx, &ledgerv1.AppendRequest{Body: body}); !errors.Is(err, authz.ErrQuota) {
		t.Errorf("an append in debt for a minute: %v", err)
	}
	tail, err := c.Tail(ctx, &ledgerv1.TailRequest{Index: done.GetIndexes()[0]})
	testkit.Must(t, err)
	if got, err := tail.Recv(); len(got.GetEntries()) != 3 {
		t.Errorf("%d entries for 2,000 bytes: %v", len(got.GetEntries()), err)
	}
	s.app.rights.Install(keys.Document(keys.Account("app", "Pub Ledger:test")))
	for err == nil {
		_, err = tail.Recv()
	}
	if !errors.Is(err, rights.ErrDenied) {
		t.Errorf("the tail ends with %v", err)
	}
}

func TestRightsLeastGrantsOfTheGoClient(t *testing.T) {
	t.Parallel()
	keys := rightstest.New(t)
	s := guardedLeader(t, 1, keys, keys)[0]
	s.app.rights.Install(keys.Document(keys.Account("writer", "Pub Ledger:test"), keys.Account("reader", "Sub Ledger:test")))
	ctx, cancel := context.WithTimeout(t.Context(), testkit.Patience)
	defer cancel()
	for name, want := range map[string]struct{ write, read error }{
		"writer": {nil, rights.ErrDenied}, "reader": {rights.ErrDenied, nil}, "unknown": {rights.ErrBadCredentials, rights.ErrBadCredentials},
	} {
		c, err := ledger.Dial(ledger.Options{
			Addresses: []string{s.cfg.Listen}, Credentials: rightstest.As(name), TryTimeout: testkit.Patience,
		})
		testkit.Must(t, err)
		defer c.Close()
		a := c.Appender(ledger.AppenderOptions{OnRetry: func(err error, _ time.Duration) { t.Errorf("%s tries again after %v", name, err) }})
		_, byCall := a.Append(ctx, []byte("a"))
		byStream := a.Stream(ctx, func(s *ledger.Sender) error {
			_, err := s.Send(ctx, []byte("b"), nil)
			return err
		})
		_, read := c.Get(ctx, 0, ledger.Linearizable)
		if !errors.Is(byCall, want.write) || !errors.Is(byStream, want.write) || !errors.Is(read, want.read) ||
			errors.Is(byStream, ledger.ErrAppendUnknown) {
			t.Errorf("%s: append %v, stream %v, get %v", name, byCall, byStream, read)
		}
	}
}

func TestDefaultsAreClosedToOutsiders(t *testing.T) {
	t.Parallel()
	for name, outsider := range rightstest.Outsiders() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			cfg := *newGroup(t, 1)[0].cfg
			cfg.StorePath = t.TempDir()
			if outsider.HasKey {
				cfg.Rights.KeyFile = rightstest.New(t).KeyFile
			}
			testkit.Must(t, cfg.Validate())
			cfg.Telemetry.LogWriter = io.Discard
			running, err := servicetest.Serve("ledger", cfg.Common, func(env *service.Env) ([]service.Actor, error) {
				env.Machine.Network = servicetest.CalledFrom(outsider.Address)
				return Spec("").Build(t.Context(), &cfg, env)
			})
			testkit.Must(t, err)
			defer func() { testkit.Must(t, running.Stop()) }()
			walked := outsider.Walk(t, servicetest.Dial(t, cfg.Listen))
			for _, m := range rightstest.Methods() {
				if m.ParentFile().Package() == "tandem.ledger.v1" && !slices.Contains(walked, string(m.FullName())) {
					t.Errorf("the ledger lacks %s", m.FullName())
				}
			}
		})
	}
}
