package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/deploy/e2e/cluster"
	"github.com/tandemlog/tandem/deploy/e2e/rounds"
	"github.com/tandemlog/tandem/pkg/client/ledger"
)

// scene is a group with the default times that goes through one of an operator's tasks.
type scene struct {
	*cluster.Launcher
	nodes  cluster.Ledger // the members
	client *ledger.Client // was given the founders only
}

const sceneNames = "replace,upgrade1,upgrade2,upgrade3,purge"

// playScenes plays those of a list such as replace,purge.
func playScenes(ctx context.Context, r *rounds.Run, list string, size purgeSize) error {
	type play struct {
		name string
		do   func(*scene, context.Context) error
	}
	all := []play{
		{"replace", (*scene).replaceAll},
		{"upgrade1", func(s *scene, ctx context.Context) error { return s.upgrade(ctx, "495fd2d", true) }},
		{"upgrade2", func(s *scene, ctx context.Context) error { return s.upgrade(ctx, "a6b26c9", true) }},
		{"upgrade3", func(s *scene, ctx context.Context) error { return s.upgrade(ctx, "49120c69", false) }},
		{"purge", func(s *scene, ctx context.Context) error { return s.purge(ctx, size) }},
	}
	chosen := all
	if list != "all" {
		chosen = nil
		for name := range strings.SplitSeq(list, ",") {
			i := slices.IndexFunc(all, func(p play) bool { return p.name == name })
			if i < 0 {
				return fmt.Errorf("-scenes: there is no %q; write all, or some of %s", name, sceneNames)
			}
			chosen = append(chosen, all[i])
		}
	}
	for _, p := range chosen {
		s, began := &scene{Launcher: r.Launcher(p.name)}, time.Now()
		if err := errors.Join(p.do(s, ctx), s.close()); err != nil {
			return fmt.Errorf("%s: %w", p.name, err)
		}
		fmt.Printf("%s OK (%.0f s)\n", strings.ToUpper(p.name), time.Since(began).Seconds())
	}
	return nil
}

// found starts three nodes of the binary in a folder, and returns when they are ready.
func (s *scene) found(ctx context.Context, bin string, settings ...string) (err error) {
	s.nodes = s.Ledger(s.Dir, settings...)
	for _, n := range s.nodes {
		n.Bin = filepath.Join(bin, "ledger")
	}
	if s.client, err = ledger.Dial(ledger.Options{Addresses: s.nodes.Addrs()}); err != nil {
		return err
	}
	if err := s.Bootstrap(ctx, s.nodes); err != nil {
		return err
	}
	return s.awaitReady(ctx, s.nodes...)
}

func (s *scene) close() error {
	if s.client != nil {
		_ = s.client.Close() // nothing is under way
	}
	return s.Close()
}

// spare starts an empty node without peers.
func (s *scene) spare(ctx context.Context, id string) (*cluster.Member, error) {
	m := &cluster.Member{Dir: filepath.Join(s.Dir, id), Addr: s.Addr()}
	m.Process = s.Process("ledger", id, "selfId="+id, "storePath="+m.Dir, "listen="+m.Addr)
	if err := m.Start(); err != nil {
		return nil, err
	}
	return m, s.Await(ctx, "an answer of "+id, func() bool { return status(ctx, m) != nil })
}

// status is nil for a node that does not answer. It dials anew, so that no pause between two attempts to connect counts
// as the node's time.
func status(ctx context.Context, m *cluster.Member) *ledger.NodeStatus {
	c, err := ledger.Dial(ledger.Options{Addresses: []string{m.Addr}})
	if err != nil {
		return nil
	}
	defer c.Close() //nolint:errcheck // only read
	admin, err := c.Admin("")
	if err != nil {
		return nil
	}
	st, _ := admin.Status(ctx) // nil says it
	return st
}

// awaitReady waits for what /readyz waits for.
func (s *scene) awaitReady(ctx context.Context, nodes ...*cluster.Member) error {
	return s.Await(ctx, "ready nodes", func() bool {
		return !slices.ContainsFunc(nodes, func(m *cluster.Member) bool {
			st := status(ctx, m)
			return st == nil || st.GetReason() != ""
		})
	})
}

// tandemctl runs a command of `tandemctl ledger` at the members.
func (s *scene) tandemctl(ctx context.Context, words ...string) error {
	command := []string{filepath.Join(s.Bin, "tandemctl"), "ledger", "--addr", strings.Join(s.nodes.Addrs(), ",")}
	_, err := cluster.Output(ctx, "", append(command, words...)...)
	return err
}

// replace has a new node take the place of the ith member, and stops that one.
func (s *scene) replace(ctx context.Context, i int) error {
	old, began := s.nodes[i], time.Now()
	next, err := s.spare(ctx, fmt.Sprint("n", copies+i))
	if err == nil {
		err = s.tandemctl(ctx, "member", "replace", old.Name, next.Name, next.Addr, "--yes")
	}
	if err != nil {
		return err
	}
	fmt.Printf("%s was replaced by %s in %.1f s\n", old.Name, next.Name, time.Since(began).Seconds())
	s.nodes[i] = next
	return old.Terminate(s.Patience)
}

// replaceAll replaces the founders one after another, under a client that was given no other address.
func (s *scene) replaceAll(ctx context.Context) error {
	if err := s.found(ctx, s.Bin); err != nil {
		return err
	}
	return s.underClients(ctx, copies, s.replace)
}

// upgrade takes a group of an old release to this one, node by node and on the same folders. If the release has
// fixed members, they cannot change until the last one is upgraded.
func (s *scene) upgrade(ctx context.Context, commit string, fixedMembers bool) error {
	old, err := cluster.BuildCommit(ctx, filepath.Join(s.Dir, commit), commit, "ledger")
	if err == nil {
		err = s.found(ctx, old)
	}
	if err != nil {
		return err
	}
	extra, err := s.spare(ctx, "extra")
	if err != nil {
		return err
	}
	return s.underClients(ctx, copies+1, func(ctx context.Context, i int) error {
		if i == copies {
			if err := s.awaitID(ctx); err != nil {
				return err
			}
			return s.replace(ctx, 0)
		}
		if fixedMembers {
			if err := s.refusesChange(ctx, extra, i); err != nil {
				return err
			}
			fmt.Printf("a change is refused while %d of the nodes run %s\n", copies-i, commit)
		}
		n := s.nodes[i]
		fmt.Printf("%s is upgraded from %s\n", n.Name, commit)
		if err := n.Terminate(s.Patience); err != nil {
			return err
		}
		n.Bin = filepath.Join(s.Bin, "ledger")
		if err := n.Start(); err != nil {
			return err
		}
		return s.awaitReady(ctx, n)
	})
}

// awaitID waits until all members have the same settled id.
func (s *scene) awaitID(ctx context.Context) error {
	var id uint64
	err := s.Await(ctx, "the id of the group", func() bool {
		id = status(ctx, s.nodes[0]).GetGroupId()
		return !slices.ContainsFunc(s.nodes, func(m *cluster.Member) bool {
			st := status(ctx, m)
			return !st.GetGroupIdSettled() || st.GetGroupId() != id
		})
	})
	if err == nil {
		fmt.Printf("the group has got the id %016x\n", id)
	}
	return err
}

// refusesChange checks that extra cannot be added while only so many nodes are upgraded.
func (s *scene) refusesChange(ctx context.Context, extra *cluster.Member, upgraded int) error {
	if upgraded > 0 { // an old leader does not know the call at all
		err := s.Await(ctx, "n0 as the leader", func() bool { return s.tandemctl(ctx, "transfer", "n0") == nil })
		if err != nil {
			return err
		}
	}
	_, err := s.client.ChangeMembers(ctx, &ledger.Change{Kind: ledger.AddMember, Id: extra.Name, Address: extra.Addr})
	if !errors.Is(err, ledger.ErrOldRelease) || status(ctx, extra).GetKey() != 0 {
		return errors.Join(fmt.Errorf("a change beside %d old nodes must be refused with OLD_RELEASE", copies-upgraded), err)
	}
	return nil
}
