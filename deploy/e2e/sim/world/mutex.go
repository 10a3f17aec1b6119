package world

import "sync"

// wakeAllMutex is a mutex whose Unlock wakes all waiters. A sync.Mutex wakes one, and leaves the others asleep until
// that one has run. If it belongs to a process that is held up, it would block the goroutine that has to release it.
type wakeAllMutex struct {
	mu       sync.Mutex // No goroutine waits while it holds this one.
	isLocked bool
	unlocked chan struct{} // It is nil while no goroutine waits.
}

// Lock waits until the mutex is free, and takes it.
func (m *wakeAllMutex) Lock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for m.isLocked {
		if m.unlocked == nil {
			m.unlocked = make(chan struct{})
		}
		unlocked := m.unlocked
		m.mu.Unlock()
		<-unlocked
		m.mu.Lock()
	}
	m.isLocked = true
}

// Unlock frees the mutex.
func (m *wakeAllMutex) Unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.unlocked != nil {
		close(m.unlocked)
	}
	m.isLocked, m.unlocked = false, nil
}
