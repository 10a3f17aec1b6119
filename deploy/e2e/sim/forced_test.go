package sim

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/tandemlog/tandem/deploy/e2e/sim/world"
	"github.com/tandemlog/tandem/pkg/vfs/memfs"
)

// steadyReader is a classic consumer that keeps its connection and its offset.
type steadyReader struct {
	conn   net.Conn
	offset string
}

// reads pulls once, and reports whether it has got a message.
func (r *steadyReader) reads(want string) bool {
	header, records := classicCall(r.conn, 11, fmt.Sprintf(`"consumerGroup":"steady","topic":"orders","queueId":"0",`+
		`"queueOffset":"%s","maxMsgNums":"32","subscription":"*","sysFlag":"4","commitOffset":"0",`+
		`"suspendTimeoutMillis":"0","subVersion":"0"`, r.offset), "")
	if next := offsetInReply.FindSubmatch(header); next != nil {
		r.offset = string(next[1])
	}
	return slices.Contains(markedBody.FindAllString(string(records), -1), want)
}

// awaitNode waits until the operator reaches a storage that has just started.
func (s *stage) awaitNode(m *world.Machine) {
	s.t.Helper()
	node, err := s.storage.Admin(m.Address(world.StoragePort))
	s.check(err)
	s.await(m.Name+" responds", func() bool {
		_, err := node.Status(s.t.Context())
		return err == nil
	})
}

// The forced node has all of its own epoch, but cannot know what the other master has served since.
func TestAFormerMasterThatIsForcedSkipsNothing(t *testing.T) {
	onStage(t, "witness", world.Services, func(s *stage) {
		s.check(topicChange.make(s))
		conn, err := s.clients.NewSockets().Dial(s.t.Context(), "tcp", s.world.Proxies[0].Address(world.ProxyPort))
		s.check(err)
		defer conn.Close()
		reader := steadyReader{conn: conn, offset: "0"}
		store := func(body string) { s.await(body+" is confirmed", func() bool { return s.store(body) }) }
		read := func(body string) { s.await(body+" is read", func() bool { return reader.reads(body) }) }
		store("<first>")
		read("<first>")
		s.awaitHealth()
		startFormer := inTurn(each(s.master.Services, (*world.Service).Kill)...)
		store("<lost>")
		read("<lost>")
		each(s.slaves[0].Services, (*world.Service).Kill)
		startWitness := s.world.Groups[0].Witness.Services[0].Kill()
		startFormer()
		s.awaitNode(s.master)
		s.promoteNode(s.master, true)
		startWitness()
		store("<kept>")
		read("<kept>")
	})
}

// The copy resumes the epoch of the slave's log, so the epoch does not show that its offsets name other messages.
func TestTheOffsetsOfAnOldCopySkipNothing(t *testing.T) {
	for _, form := range world.Forms() {
		t.Run(fmt.Sprint(form), func(t *testing.T) {
			onStage(t, "sync", form, func(s *stage) {
				slave, proxy := s.slaves[0], s.world.Proxies[0]
				if form == world.Brokers {
					proxy = s.master
				}
				store := func(body string) { s.await(body+" is confirmed", func() bool { return s.store(body) }) }
				s.check(topicChange.make(s))
				store("<first>")
				s.consume(proxy, "running", "<first>")
				startMaster := stopInTurn(s.master)
				putBack := s.master.CopyDisks(memfs.All)
				startMaster()
				s.awaitHealth()
				store("<kept>")

				startSlave := inTurn(each(slave.Services, (*world.Service).Kill)...)
				startMaster = inTurn(each(s.master.Services, (*world.Service).Kill)...)
				putBack()
				startMaster()
				s.await("the copy leads", s.leads)
				s.store("<unconfirmed>")
				s.consume(proxy, "running", "<unconfirmed>")
				stopInTurn(s.master)() // It saves its offsets, and still knows where it has begun to write.
				s.await("the copy leads again", s.leads)

				startSlave()
				s.await("the slave refuses the copy", func() bool {
					return strings.Contains(problemsOf(s.cluster.Status(s.t.Context())), "OLD_COPY")
				})
				stopInTurn(s.master) // The slave must remember what the copy has told it.
				stopInTurn(slave)()
				s.awaitNode(slave)
				s.promoteNode(slave, true)
				if form == world.Brokers {
					proxy = slave
				}
				s.consume(proxy, "running", "<kept>")
			}, func(o *world.Options) { o.Archive = false }) // With an archive, each start begins an epoch.
		})
	}
}
