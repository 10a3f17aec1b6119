package cluster

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/deploy/e2e/rig/faults"
	ledgerv1 "github.com/tandemlog/tandem/gen/tandem/ledger/v1"
)

// Member is a node of a ledger. Its name is its id.
type Member struct {
	*faults.Process
	Dir, Addr string
}

// Ledger is the members n0, n1 and n2.
type Ledger []*Member

// Ledger returns a ledger whose folders are below dir, named as DLedger names them. It is not started.
func (l *Launcher) Ledger(dir string, settings ...string) (g Ledger) {
	for _, id := range []string{"n0", "n1", "n2"} {
		m := &Member{Dir: filepath.Join(dir, "dledger-"+id), Addr: l.Addr()}
		own := []string{"selfId=" + id, "storePath=" + m.Dir, "listen=" + m.Addr}
		m.Process = l.Process("ledger", id, slices.Concat(own, l.KeySettings(), settings)...)
		g = append(g, m)
	}
	g.Route(nil)
	return g
}

// Addrs returns the addresses of the members.
func (g Ledger) Addrs() (all []string) {
	for _, m := range g {
		all = append(all, m.Addr)
	}
	return all
}

// Route lets the members reach each other over a mesh; nil: directly.
func (g Ledger) Route(mesh Mesh) {
	for from, m := range g {
		peers := mesh.From(from, g.Addrs())
		for to := range peers {
			peers[to] = g[to].Name + "-" + peers[to]
		}
		m.Settings = append(m.Settings, "peers="+strings.Join(peers, ","))
	}
}

// Bootstrap starts a new ledger and makes its members a group.
func (l *Launcher) Bootstrap(ctx context.Context, g Ledger) error {
	conn, err := l.Dial(g[0].Addr)
	if err == nil {
		err = l.Heal()
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, l.Patience)
	defer cancel()
	request := &ledgerv1.BootstrapRequest{Members: []string{g[0].Name, g[1].Name, g[2].Name}}
	if failed := l.Await(ctx, "a bootstrap", func() bool {
		_, err = ledgerv1.NewLedgerAdminServiceClient(conn).Bootstrap(ctx, request)
		return err == nil
	}); failed != nil {
		return fmt.Errorf("%w; last answer to a bootstrap: %w", failed, err)
	}
	return nil
}
