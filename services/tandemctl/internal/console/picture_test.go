package console

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/types/known/timestamppb"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/client"
	"github.com/tandemlog/tandem/pkg/client/admin"
	"github.com/tandemlog/tandem/pkg/client/admin/diagnosis"
)

// group makes the status of a broker group of the nodes n0, n1, ... Each is "down", "master", or the node it follows.
func group(epoch int64, nodes ...string) *admin.Status {
	g := admin.BrokerStatus{Name: "g", Epoch: epoch, Failover: "ready; it would survive"}
	for i, what := range nodes {
		s := admin.StorageStatus{Epoch: epoch, Storage: diagnosis.Storage{
			Addr: fmt.Sprint("n", i), Status: &client.NodeStatus{NodeId: int64(i), Role: storagev1.Role_ROLE_SLAVE},
		}}
		switch what {
		case "down":
			s.Status, s.Err = nil, errors.New("connection refused")
		case "master":
			g.Master, s.Status.Role, s.Status.Open = s.Addr, storagev1.Role_ROLE_SYNC_MASTER, true
		default:
			s.Follows, s.Link = what, storagev1.LinkState_LINK_STATE_IN_SYNC
		}
		g.Storages = append(g.Storages, s)
	}
	return &admin.Status{Brokers: []admin.BrokerStatus{g}}
}

// outline writes a tree with - for a link that works, and x for one that does not.
func outline(b *box) string {
	var children []string
	for _, c := range b.Children {
		children = append(children, map[bool]string{false: "-", true: "x"}[c.Link.Broken]+outline(c))
	}
	return strings.TrimSuffix(fmt.Sprintf("%s:%s(%s)", b.Addr, b.Role, strings.Join(children, " ")), "()")
}

func TestPicture(t *testing.T) {
	withLegacy := group(1, "master")
	withLegacy.Brokers[0].Storages[0].Status.Slaves = []*storagev1.SlaveStatus{
		{NodeId: -1, Address: "java", Legacy: true, State: storagev1.LinkState_LINK_STATE_IN_SYNC},
	}
	for want, s := range map[string]*admin.Status{
		"n1:master(-n0:slave xn2:down)":    group(1, "n1", "master", "down"),
		"n0:master(-n1:slave(-n2:slave))":  group(1, "master", "n0", "n1"),
		"n0:master(xn1:slave xn2:slave)":   group(1, "master", "n2", "n1"),
		":vacant(xn0:down xn1:slave)":      group(1, "down", ""),
		"java:outside(-n0:slave xn1:down)": group(1, "java", "down"),
		"n0:master(-java:slave)":           withLegacy,
	} {
		if got := outline(new(replication).next(s).Figures[0].Root); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func TestALostMasterStaysTheRoot(t *testing.T) {
	r := new(replication).next(group(1, "master", "n0", "n0")).next(group(1, "down", "n0", "n0"))
	if got := outline(r.Figures[0].Root); got != "n0:down(xn1:slave xn2:slave)" {
		t.Errorf("without a master: %s", got)
	}
}

func TestPictureOfAPairWithOneCopy(t *testing.T) {
	s := group(2, "master", "down")
	g := &s.Brokers[0]
	g.Witness = &storagev1.WitnessStatus{Address: "w:1", Alone: true, Reason: "NO_WITNESS"}
	g.Storages[0].Status.Failover = &storagev1.FailoverStatus{Witness: g.Witness}
	g.Storages[0].Status.WitnessedPairs = []*storagev1.WitnessedPair{{BrokerName: "other"}}
	f := new(replication).next(s).Figures[0]
	want := []chip{{"witness: NO_WITNESS", toneBad}, {"witness of other", toneIdle}}
	if f.Verdict.Text != "one copy" || !strings.HasSuffix(f.Facts, "witness w:1") || !slices.Equal(f.Root.Chips, want) {
		t.Errorf("%v, %q, %v", f.Verdict, f.Facts, f.Root.Chips)
	}
}

func TestPictureOfAnArchive(t *testing.T) {
	s := group(1, "master", "n0")
	g := s.Brokers[0]
	if len(factsOf(g)) != len(nodeFacts) || len(new(replication).next(s).Figures[0].Root.Chips) > 0 {
		t.Error("a group without an archive shows one")
	}
	g.Storages[0].Status.Archive = &storagev1.ArchiveStatus{
		Url: "s3://b", Uploads: true, BehindBytes: 5, SizeBytes: 9, Gaps: []*storagev1.ArchiveGap{{}},
		NewestPoint: timestamppb.Now(),
	}
	g.Storages[1].Status.Archive = &storagev1.ArchiveStatus{Failure: &storagev1.ArchiveFailure{Reason: "ARCHIVE_DENIED"}}
	root := new(replication).next(s).Figures[0].Root
	want := []chip{{"archive: 0s (5 B) behind, 9 B stored, 1 gap", toneBad}, {"archive: ARCHIVE_DENIED", toneBad}}
	if got := slices.Concat(root.Chips, root.Children[0].Chips); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if row := factsOf(g)[len(nodeFacts)]; row.of(g.Storages[0].Status) != "s3://b" {
		t.Errorf("the row %s lacks the address", row.label)
	}
}
