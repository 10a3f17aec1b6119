package replication

import (
	"time"

	"github.com/tandemlog/tandem/services/storage/internal/replication/acks"
)

// reconnectTime is how long a slave that is expected back counts without a link.
const reconnectTime = 3 * time.Second

// Expect announces that a slave will end its link and connect again at once. Until then, but at most for
// reconnectTime, it counts like a connected slave that is silent: puts wait for it, and are neither refused nor shown
// to readers without it.
func (m *Master) Expect(nodeID int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for s := range m.sessions {
		if s.legacy || s.Key.Node != nodeID || s.stop.Load() || !m.open {
			continue
		}
		last := &acks.Member{Key: s.Key, Counts: s.Counts, Flushes: s.Flushes}
		m.acks.Join(last, s.Ack(), time.Now(), time.Time{})
		m.stopExpecting(last.Key)
		m.expected[last.Key] = last
		time.AfterFunc(reconnectTime, func() {
			m.mu.Lock()
			defer m.mu.Unlock()
			if m.expected[last.Key] == last {
				m.stopExpecting(last.Key)
			}
		})
	}
}

// stopCounting ignores the further reports of a session. An expected slave keeps its last one, so that it still counts
// in the answers to the puts that it has confirmed. The caller must hold m.mu.
func (m *Master) stopCounting(s *session) {
	if last := m.expected[s.Key]; last != nil {
		m.acks.Report(last, s.Ack(), time.Now())
	}
	m.acks.Leave(&s.Member)
}

// stopExpecting ends an Expect, if there is one. The caller must hold m.mu.
func (m *Master) stopExpecting(key acks.Key) {
	if last := m.expected[key]; last != nil {
		m.acks.Leave(last)
		delete(m.expected, key)
	}
}
