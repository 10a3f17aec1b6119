package app

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"

	storagev1 "github.com/tandemlog/tandem/gen/tandem/storage/v1"
	"github.com/tandemlog/tandem/pkg/testkit"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue"
	"github.com/tandemlog/tandem/services/storage/internal/store"
)

// changeFile flushes the node, and changes the first file that matches a pattern below its folder.
func (n *node) changeFile(pattern string, change func(content []byte)) {
	n.t.Helper()
	n.awaitEnd(n.end64())
	_, err := n.admin().FlushNow(n.t.Context(), &storagev1.FlushNowRequest{})
	names, _ := filepath.Glob(filepath.Join(n.cfg.StorePathRootDir, pattern))
	if err != nil || len(names) == 0 {
		n.t.Fatalf("%s matches %v, %v", pattern, names, err)
	}
	content, errRead := os.ReadFile(names[0])
	change(content)
	file, errOpen := os.OpenFile(names[0], os.O_WRONLY, 0) // A mapped file must not be truncated.
	_, errWrite := file.Write(content)
	if err := errors.Join(errRead, errOpen, errWrite, file.Close()); err != nil {
		n.t.Fatal(err)
	}
}

// readUntilFailure reads the messages with the tag a from queue 0 of a topic, and returns how many it gets.
func (n *node) readUntilFailure(topic string) (count int, _ error) {
	for req := (&storagev1.GetRequest{Topic: topic, TagFilter: "a"}); ; {
		resp, err := n.message().Get(n.t.Context(), req)
		if err != nil || len(resp.GetMessages()) == 0 {
			return count, err
		}
		count, req.QueueOffset = count+len(resp.GetMessages()), resp.GetNextQueueOffset()
	}
}

func (n *node) awaitDamagedRecord() {
	n.t.Helper()
	n.await("one damaged record", func(s *storagev1.StatusResponse) bool { return s.GetDamage().GetRecords() == 1 })
}

func TestAReadReportsDamageUntilItIsRepaired(t *testing.T) {
	t.Parallel()
	nodes := group(t, asyncMaster, 1)
	master, slave := nodes[0].start(), nodes[1].start()
	master.awaitWritable()
	var all []*storagev1.PutResult
	for range 10 {
		all = append(all, master.put(noise(300), into(liteQueue("x")), func(r *storagev1.PutRequest) {
			r.Message.QueueId, r.Message.Tag = new(int32(0)), "a"
		}))
	}
	slave.awaitEnd(master.end64())
	const log, units, liteUnits = "commitlog/0*", "consumequeue/TopicTest/0/0*", "tandem/lite/units-*"
	const unit = 5 * queue.UnitSize
	record := all[5].GetOffset()
	for _, tc := range []struct {
		name, file string
		change     func([]byte)
	}{
		{"a changed body", log, func(b []byte) { b[record+200]++ }},
		{"a changed size", log, func(b []byte) { b[record+1]++ }},
		{"zeroed records", log, func(b []byte) { clear(b[record:all[7].GetOffset()]) }},
		{"zeroed units", units, func(b []byte) { clear(b[unit : unit+2*queue.UnitSize]) }},
		{"the unit of another message", units, func(b []byte) { copy(b[unit:], b[:queue.UnitSize]) }},
		{"a unit that points into a record", units, func(b []byte) { b[unit+7] ^= 1 }},
		{"a unit that points beyond the log", units, func(b []byte) { b[unit+1]++ }},
		{"a unit with a negative size", units, func(b []byte) { b[unit+8] = 0xFF }},
		{"zeroed units of a lite topic", liteUnits, func(b []byte) { clear(b[unit : unit+2*queue.UnitSize]) }},
	} {
		topic := "TopicTest"
		if tc.file == liteUnits {
			topic = liteQueue("x")
		}
		for i, n := range nodes {
			n.changeFile(tc.file, tc.change)
			count, err := n.readUntilFailure(topic)
			d := n.status().GetDamage()
			if count != 5 || err == nil || len(d.GetPlaces()) != 1 || (d.GetRecords() == 1) != (tc.file == log) {
				t.Fatalf("%s at node %d: %d messages, then %v; the status has %v", tc.name, i, count, err, d)
			}
			if by := d.GetPlaces()[0].GetFoundBy(); by != "consumer" {
				t.Errorf("%s: the status names a %s, and not the consumer", tc.name, by)
			}
			_, sum, err := n.repair(&storagev1.RepairRequest{Source: nodes[1-i].cfg.Listen})
			if err != nil || sum.GetLeft() > 0 {
				t.Fatalf("the repair of %s: %v, %v", tc.name, sum, err)
			}
			if count, err := n.readUntilFailure(topic); count != len(all) || err != nil || n.status().GetDamage() != nil {
				t.Fatalf("after the repair of %s: %d messages, %v, %v", tc.name, count, err, n.status().GetDamage())
			}
		}
	}
}

func TestAReadReportsALostQueueFile(t *testing.T) {
	t.Parallel()
	const unitsPerFile = 4
	n := alone(t, func(c *Config) { c.MappedFileSizeConsumeQueue = unitsPerFile * queue.UnitSize }).start().awaitWritable()
	for range 100 {
		n.put([]byte("x"), func(r *storagev1.PutRequest) { r.Message.QueueId, r.Message.Tag = new(int32(0)), "a" })
	}
	remove := func(name string) {
		if err := os.RemoveAll(filepath.Join(n.cfg.StorePathRootDir, name)); err != nil {
			t.Fatal(err)
		}
	}
	n.awaitEnd(n.end64())
	n.halt() // An open file would stay readable.
	n.start().awaitWritable()
	remove("consumequeue/TopicTest/0/" + mappedfile.Name(17*unitsPerFile*queue.UnitSize))
	count, err := n.readUntilFailure("TopicTest")
	d := n.status().GetDamage()
	if count != 17*unitsPerFile || reasonOrEmpty(err) != "RECORD_CORRUPT" || d.GetUnits() != 1 {
		t.Fatalf("%d messages, then %v; the status has %v", count, err, d)
	}
	if _, _, err := n.scrub(&storagev1.ScrubRequest{}); reasonOrEmpty(err) != "QUEUE_UNREADABLE" {
		t.Errorf("the scrub ends with %v", err)
	}
	n.halt()
	remove("consumequeue")
	remove("tandem/queues")
	n.start().awaitWritable()
	n.awaitEnd(n.end64())
	if count, err := n.readUntilFailure("TopicTest"); count != 100 || err != nil {
		t.Errorf("after the remedy: %d messages, %v", count, err)
	}
}

func TestAWrongOffsetIsNoDamage(t *testing.T) {
	t.Parallel()
	n := alone(t, func(c *Config) { c.MappedFileSizeCommitLog = 8 << 20 }).start().awaitWritable()
	first := n.put([]byte("inner"))
	log, err := os.ReadFile(filepath.Join(n.cfg.StorePathRootDir, "commitlog", mappedfile.Name(0)))
	testkit.Must(t, err)
	outer := n.put(log[:first.GetSize()+50]) // Its body has a record and zeros.
	n.awaitEnd(n.end64())
	for offset := outer.GetOffset() + 1; offset < outer.GetOffset()+int64(outer.GetSize())+2; offset++ {
		if _, err := n.message().GetByOffset(t.Context(), &storagev1.GetByOffsetRequest{Offset: offset}); err == nil {
			t.Fatalf("a message at %d", offset)
		}
	}
	n.putLarge(100) // Now the examination does not begin at the start of the file.
	last := n.put(noise(300)).GetOffset()
	n.awaitEnd(n.end64())
	_, err = n.message().GetByOffset(t.Context(), &storagev1.GetByOffsetRequest{Offset: last + 1})
	if d := n.status().GetDamage(); d != nil || reasonOrEmpty(err) != store.ErrNoRecord.Reason {
		t.Errorf("after %v, the status has %v", err, d)
	}
	n.flipLog(last + 200)
	_, err = n.message().GetByOffset(t.Context(), &storagev1.GetByOffsetRequest{Offset: last})
	if places := n.status().GetDamage().GetPlaces(); len(places) != 1 || places[0].GetFromOffset() != last {
		t.Errorf("after %v, the status has %v", err, places)
	}
}

func TestACommitReportsItsDamagedHalfMessage(t *testing.T) {
	t.Parallel()
	n := alone(t).start().awaitWritable()
	half := n.half("to be damaged")
	n.awaitWaiting(0, 0, 1)
	n.changeFile("commitlog/0*", func(b []byte) { b[bytes.Index(b, []byte("to be damaged"))]++ })
	n.wantEnd(half, true, "RECORD_CORRUPT")
	n.awaitDamagedRecord()
}

func TestASlaveThatCopiesDamageHasItsMasterReportIt(t *testing.T) {
	t.Parallel()
	for _, damaged := range []int{1, 2} { // No sound record follows the last one.
		master := alone(t).start().awaitWritable()
		all := master.putSome(3)
		master.awaitEnd(master.end64())
		master.flipLog(all[damaged].GetOffset() + 200)
		follower(t, 1, master).start().awaitDamagedRecord()
		master.awaitDamagedRecord()
	}
}

func TestOtherReadersReportDamage(t *testing.T) {
	t.Parallel()
	archive := t.TempDir()
	for name, read := range map[string]func(*node){
		"a search by key": func(n *node) {
			_, _ = n.message().GetByKey(n.t.Context(), &storagev1.GetByKeyRequest{Topic: "TopicTest", Key: "k"})
		},
		"a query by offset": func(n *node) { _, _ = n.message().GetByOffset(n.t.Context(), &storagev1.GetByOffsetRequest{}) },
		"the archiver": func(n *node) {
			n.putLarge(20) // The start does not read the first of these files.
			n.halt()
			n.change(archivesTo(archive))
			n.start()
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			n := alone(t, smallIndex).start().awaitWritable()
			n.putKeyed("k")
			n.putSome(1)
			n.changeFile("commitlog/0*", func(b []byte) { clear(b[:40]) })
			read(n)
			n.awaitDamagedRecord()
		})
	}
}

func TestTheArchiverReportsADamagedBody(t *testing.T) {
	t.Parallel()
	archive, body := t.TempDir(), []byte("the body that is damaged")
	n := alone(t).start().awaitWritable()
	n.putLarge(1)
	n.put(body)
	n.changeFile("commitlog/0*", func(b []byte) { b[bytes.Index(b, body)] ^= 1 })
	n.putLarge(20) // The start does not read the first of these files.
	n.halt()
	if known := knownPlaces(n.start().awaitWritable().status().GetDamage()); len(known) > 0 {
		t.Fatalf("another reader has met the damage: %v", known)
	}
	n.halt()
	n.change(archivesTo(archive))
	n.start().awaitDamagedRecord()
}

func TestASearchMendsAWrongEntryOfTheKeyIndex(t *testing.T) {
	t.Parallel()
	n := alone(t, smallIndex).start().awaitWritable()
	wanted := n.putKeyed("k")
	n.putSome(120) // They fill the first file of the index.
	n.finds("k", wanted)
	const secondEntry = 40 + 50*4 + 2*20
	n.changeFile("index/*", func(b []byte) { b[secondEntry+11]++ })
	n.finds("k", wanted)
	if d := n.status().GetDamage(); d != nil {
		t.Errorf("the status has %v", d)
	}
}
