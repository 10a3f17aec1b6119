package shape

import (
	"encoding/binary"
	"errors"
	"slices"
	"strings"

	"github.com/tandemlog/tandem/pkg/vfs"
)

// Folders of a store.
const (
	logDir    = "commitlog"
	queuesDir = "consumequeue"
	batchDir  = "batchconsumequeue"
)

// AdoptedFile says that an operator has let a folder pass that a storage refuses.
const AdoptedFile = "tandem/adopted"

// ImportingFile is in a folder until `import-dledger` has finished it.
const ImportingFile = "import-dledger.unfinished"

// RestoringFile is in a folder until `tandemctl restore` has finished it.
const RestoringFile = "restore.unfinished"

// Store looks at the folder root, which need not exist, as a storage does before its start.
func Store(fsys vfs.FS, root string) (*Folder, error) {
	s := &store{Folder: &Folder{}, dir: dir{fsys, root}}
	if !s.usable(s.dir, "", logDir, queuesDir, batchDir, configDir, "tandem") {
		return s.Folder, nil
	}
	infos, err := s.list()
	if err != nil || len(infos) == 0 {
		return s.Folder, err
	}
	if s.log, err = openRow(s.sub(logDir)); err != nil {
		return nil, err
	}
	defer s.log.close()
	if err := s.readCheckpoint(); err != nil {
		return nil, err
	}
	judges := []func() error{s.judgeDLedger, s.judgeRocksDB, s.judgeLog}
	if s.Own { // its log is the business of the recovery
		judges = judges[:2]
	}
	for _, judge := range judges {
		if err := judge(); err != nil && !s.Own {
			return nil, err
		}
	}
	if err := s.judgeLight(); err != nil {
		return nil, err
	}
	if s.Err() != nil {
		return s.Folder, nil
	}
	if err := errors.Join(s.noteServed(), s.countWaiting()); err != nil {
		s.note("not all of it could be looked at: %v", err)
	}
	return s.Folder, nil
}

type store struct {
	*Folder
	dir
	log   *row
	times bool // the checkpoint has times of messages

	topics, light int // that have queues
}

// readCheckpoint finds out who has used the folder last. A broker keeps Tandem's files, and its own time in the checkpoint, which
// Tandem has noted, moves on.
func (s *store) readCheckpoint() error {
	data, err := s.read("checkpoint")
	if err != nil {
		return err
	}
	s.Own = s.has(AdoptedFile)
	for _, name := range []string{"tandem/lineage", "tandem/lineage.bak", "tandem/queues"} {
		s.Own = s.Own || s.has(name)
	}
	const (
		tandem, noted = 4064, 4080 // services/storage/internal/commitlog/FORMAT.md
		size          = 4096
		latest        = 1 << 42 // a time in ms: DLedger's checkpoint is a text
	)
	if len(data) < size {
		return nil
	}
	number := func(at int) int64 { return int64(binary.BigEndian.Uint64(data[at:])) }
	since := number(tandem) == 0 || number(noted) != number(0)
	s.Own = s.Own && (!since || s.has(AdoptedFile))
	for _, at := range []int{0, 8} {
		s.times = s.times || number(at) > 0 && number(at) < latest
	}
	return nil
}

// judgeDLedger refuses a broker in DLedger mode, also where its log was put in the place of a plain one. A ledger of Tandem's beside
// the store is none.
func (s *store) judgeDLedger() error {
	switch messages, err := holdsMessages(s.log); {
	case err != nil:
		return err
	case messages:
		s.refuse(ErrDLedgerMode.With("node", logDir), false)
	}
	infos, err := s.list()
	if err != nil {
		return err
	}
	for _, info := range infos {
		node := s.sub(info.Name)
		named := strings.HasPrefix(info.Name, "dledger-") && s.has(queuesDir) && !node.has("tandem/log")
		if !info.Dir || !node.isLedger(named) {
			continue
		}
		messages, err := node.holdsMessages()
		if err != nil {
			return err
		}
		if messages || named {
			s.refuse(ErrDLedgerMode.With("node", info.Name), false)
		}
	}
	return nil
}

func (s *store) judgeRocksDB() error {
	is, _, err := s.sub(queuesDir).database()
	if err != nil {
		return err
	}
	if is {
		s.refuse(ErrQueuesInRocksDB.With("database", queuesDir), true)
	}
	return s.judgeTables(s.sub(configDir))
}

// judgeLight refuses a folder of Tandem's whose log is gone, as its disk may not be mounted, where light queues point into it: a start
// truncates all queues to the log, and could not build these again.
func (s *store) judgeLight() error {
	infos, err := s.sub(queuesDir).list()
	for _, info := range infos {
		if strings.HasPrefix(info.Name, "%LMQ%") {
			s.light++
		}
	}
	s.topics = len(infos)
	if s.Own && s.light > 0 && len(s.log.files) == 0 {
		s.Own, s.refusal = false, ErrLogElsewhere.WithMsg("commitlog/ has no log, and light queues (%%LMQ%%) point into the one that was there").
			With("light_queues", s.light).WithRemedy("mount its disk, or bring its files back; where they are lost, remove the folders %%LMQ%%* below consumequeue/")
	}
	return err
}

// noteServed says what of the folder is served in part, or differently than its broker did.
func (s *store) noteServed() error {
	batch, err := s.sub(batchDir).queues(false)
	if err != nil {
		return err
	}
	if topics := topicsOf(batch); len(topics) > 0 {
		s.note("topics of type BatchCQ are left out, and stay as they are for RocketMQ: %s", names(topics))
	}
	if s.light > 0 {
		s.note("%d light queues (%%LMQ%%) can be read; except for lite topics, puts enter them only with enableLmq: true",
			s.light)
	}
	if len(s.log.files) > 0 && s.topics == 0 && !s.Own { // a young folder of Tandem has none after a crash
		s.note("there are no queues: they are built from the log in consumequeue/; a broker that gets the folder back must read them there, without storePathConsumeQueue")
	}
	if s.has(epochsFile) {
		s.note("the broker was in controller mode: this node serves its log as it is; when the broker gets the folder back, start it first and empty the folders of its replicas")
	}
	for _, name := range []string{"rocksdbstore", "RocksDBMessageStore"} {
		_, data, err := s.sub(name).database()
		if err != nil {
			return err
		}
		if data {
			s.note("%s/ has timers, transactions or an index in RocksDB: what waits there is not counted, and not delivered here", name)
		}
	}
	return nil
}

func topicsOf(queues []queueDir) (topics []string) {
	for _, q := range queues {
		topics = append(topics, q.topic)
	}
	slices.Sort(topics)
	return slices.Compact(topics)
}
