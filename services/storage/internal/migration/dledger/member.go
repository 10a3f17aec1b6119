package dledger

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/durable"
	"github.com/tandemlog/tandem/pkg/rocketmq/record"
	"github.com/tandemlog/tandem/pkg/vfs"
	"github.com/tandemlog/tandem/services/internal/mappedfile"
	"github.com/tandemlog/tandem/services/internal/shape"
)

// Folders of a store.
const logDir, queuesDir, configDir = "commitlog", "consumequeue", "config"

// Member is the folder of one broker of the group. RocketMQ cannot start on it until Close.
type Member struct {
	Root string
	// LastEntry is the member's last valid entry. CommittedIndex is its saved commit index, which may lag, or -1.
	LastEntry      EntryPosition
	CommittedIndex int64
	// FirstOffset and EndOffset are the offsets at which the member's log begins and ends.
	FirstOffset, EndOffset int64

	fsys            vfs.FS
	id              string // its dLegerSelfId
	vote            vote
	logFiles        []logFile
	tailDefect      string                     // says what is wrong with the bytes at EndOffset
	consumerOffsets map[string]map[int64]int64 // has the consumer offsets by topic@group and queue
	folderLock      io.Closer                  // nil: it has no lock file
}

// Open looks at the folder of a stopped broker. It reads only the last file of the log.
func Open(fsys vfs.FS, root string) (m *Member, err error) {
	m = &Member{Root: root, CommittedIndex: -1, fsys: fsys}
	switch lock, err := fsys.LockShared(filepath.Join(root, "lock")); {
	case errors.Is(err, vfs.ErrLocked):
		return nil, vfs.ErrLocked.With("folder", root).WithRemedy("stop its clients, and then the broker")
	case err == nil:
		m.folderLock = lock
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}
	if _, err := fsys.Stat(root); err != nil {
		return nil, ErrNoLog.WithMsg("there is no folder %s", root).WithRemedy("correct its name")
	}
	for _, step := range []func() error{m.findLogFiles, m.findLogEnd, m.checkTopicsAndReadOffsets} {
		if err := step(); err != nil {
			return nil, errors.Join(fmt.Errorf("%s: %w", root, err), m.Close())
		}
	}
	return m, nil
}

// Close releases the folder.
func (m *Member) Close() error {
	if m.folderLock == nil {
		return nil
	}
	return m.folderLock.Close()
}

// listDir returns the names in a folder; none where there is no such folder.
func listDir(fsys vfs.FS, dir string) ([]vfs.Info, error) {
	if _, err := fsys.Stat(dir); errors.Is(err, vfs.ErrLinkToNowhere) {
		return nil, shape.ErrNoFolder.WithMsg("%s is a link to a folder that is not there", dir).
			WithRemedy("mount its disk, or correct the link")
	}
	infos, err := fsys.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return infos, err
}

var committedLine = regexp.MustCompile(`(?m)^committedIndex=(\d+)\s*$`)

// findLogFiles lists the files of the log. It may begin in commitlog/, with plain records.
func (m *Member) findLogFiles() error {
	nodes, err := listDir(m.fsys, m.Root)
	nodes = slices.DeleteFunc(nodes, func(i vfs.Info) bool { return !i.Dir || !strings.HasPrefix(i.Name, "dledger-") })
	switch {
	case err != nil:
		return err
	case len(nodes) == 0:
		return ErrNoLog
	case len(nodes) > 1:
		return ErrNoLog.WithMsg("the folder has both %s and %s", nodes[0].Name, nodes[1].Name).
			WithRemedy("move the one away that is not of the broker's dLegerSelfId")
	}
	node := filepath.Join(m.Root, nodes[0].Name)
	voted, _ := durable.ReadFile(m.fsys, filepath.Join(node, "currterm")) // without it, the member is no known leader
	m.id, m.vote = strings.TrimPrefix(nodes[0].Name, "dledger-"), parseVote(voted)
	text, _ := durable.ReadFile(m.fsys, filepath.Join(node, "checkpoint")) // a crash may leave none; the queues tell too
	if line := committedLine.FindSubmatch(text); line != nil {
		m.CommittedIndex, _ = strconv.ParseInt(string(line[1]), 10, 64) // an overflow gives the maximum, and is refused
	}
	for _, dir := range []string{filepath.Join(m.Root, logDir), filepath.Join(node, "data")} {
		if err := m.addLogFiles(dir); err != nil {
			return err
		}
	}
	if len(m.logFiles) == 0 {
		return ErrNoLog.WithMsg("%s/data has no entries", nodes[0].Name)
	}
	m.FirstOffset = m.logFiles[0].start
	return nil
}

func (m *Member) addLogFiles(dir string) error {
	infos, err := listDir(m.fsys, dir)
	empty := "" // a file that was made ahead, if none with content follows
	for _, info := range infos {
		start, isLog := mappedfile.ParseName(info.Name)
		if !isLog {
			continue
		}
		f := logFile{filepath.Join(dir, info.Name), start, info.Size, -1}
		head, err := f.read(m.fsys, start, headerSize)
		if err != nil {
			return err
		}
		if h, isEntry := parseHeader(head, start); isEntry {
			f.firstIndex = h.Index
		}
		if len(bytes.Trim(head, "\x00")) == 0 {
			empty = f.path
			continue
		}
		if empty != "" {
			return ErrDamaged.WithMsg("%s is empty or begins with zeros, and later files have messages", empty)
		}
		if n := len(m.logFiles); n > 0 && (start != m.logFiles[n-1].end() || f.size != m.logFiles[n-1].size) {
			return ErrDamaged.WithMsg("%s does not continue %s: a file is missing or of another length",
				f.path, m.logFiles[n-1].path).
				WithRemedy("copy the folder again, with all paths of its log; or %s", remedyUseOther)
		}
		m.logFiles = append(m.logFiles, f)
	}
	return err
}

// findLogEnd reads the last file that has a valid entry, and ignores the files after it.
func (m *Member) findLogEnd() error {
	s, ignore := newScanner(m.fsys), func([]byte, *record.View, int64) error { return nil }
	for ; len(m.logFiles) > 0; m.logFiles = m.logFiles[:len(m.logFiles)-1] {
		f := m.logFiles[len(m.logFiles)-1]
		if _, err := s.scan(f, ignore); err != nil {
			return err
		}
		if m.LastEntry, m.EndOffset, m.tailDefect = s.lastEntry, s.offset,
			cmp.Or(s.defect, m.tailDefect); s.offset > f.start {
			return nil
		}
	}
	return ErrDamaged.WithMsg("the log has no sound message: %s", m.tailDefect)
}

func (m *Member) checkTopicsAndReadOffsets() error {
	topics, err := shape.Topics(m.fsys, m.Root)
	if err == nil {
		m.consumerOffsets, err = shape.ConsumerOffsets(m.fsys, m.Root)
	}
	if err != nil {
		return ErrTables.WithMsg("a table in config/ cannot be read (%v)", err)
	}
	if topics == nil {
		return ErrTables.WithMsg("config/ has no topics.json")
	}
	return nil
}

// fileAt returns the file that has a log offset.
func (m *Member) fileAt(offset int64) (logFile, bool) {
	if offset < m.FirstOffset || offset >= m.EndOffset {
		return logFile{}, false
	}
	return m.logFiles[(offset-m.FirstOffset)/m.logFiles[0].size], true
}
