package store

import (
	"strings"
	"sync"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/storage/internal/derived/queue/lite"
)

// spellings keeps two topics from sharing one folder of queues on a disk that ignores case. It is nil on other disks,
// and then accepts every name.
type spellings struct {
	mu sync.Mutex
	// first maps a name in lower case to the spelling that has the folder.
	first map[string]string
}

// spellingsInUse returns the spellings of the topics that have queues, or messages that are not dispatched yet.
func (s *Store) spellingsInUse(undispatched map[queueKey]int64) *spellings {
	if !s.o.IgnoresCase {
		return nil
	}
	all := &spellings{first: map[string]string{}}
	for _, q := range s.queues.List() {
		_ = all.claim(q.Topic()) // Of two spellings that are both in the log, the later one gets no more messages.
	}
	for key := range undispatched {
		_ = all.claim(key.topic)
	}
	return all
}

// claimSpelling refuses the name of a topic or light queue if another spelling of it has the folder.
func (s *Store) claimSpelling(name string) error {
	if e := s.epoch.Load(); e != nil { // Without an epoch, the append refuses the put.
		return e.spellings.claim(name)
	}
	return nil
}

func (s *spellings) claim(name string) error {
	if s == nil || lite.IsQueueName(name) { // Lite topics share one file.
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	lower := strings.ToLower(name)
	switch first, taken := s.first[lower]; {
	case !taken:
		s.first[lower] = strings.Clone(name)
	case first != name:
		return errdefs.Invalid("topic", "%s and %s would share a folder, because the disk ignores case", name, first).
			WithRemedy("choose another name, or keep the data on a disk that tells upper case from lower case")
	}
	return nil
}
