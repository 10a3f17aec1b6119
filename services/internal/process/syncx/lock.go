package syncx

import "context"

// Lock is held by one caller at a time. Unlike a sync.Mutex it may be held over I/O: a disk or a peer that hangs holds
// up no caller beyond its deadline. It must be made by NewLock; its copies are the same lock.
type Lock struct{ held chan struct{} }

// NewLock returns a lock that is free.
func NewLock() Lock { return Lock{held: make(chan struct{}, 1)} }

// Acquire takes the lock, or returns the context's error if the context ends first.
func (l Lock) Acquire(ctx context.Context) error {
	select {
	case l.held <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Release frees the lock after Acquire has returned nil.
func (l Lock) Release() { <-l.held }

// IsHeld reports whether some caller holds the lock just now.
func (l Lock) IsHeld() bool { return len(l.held) > 0 }

// Do calls f while it holds the lock. If the context ends before it has the lock, it returns the context's error.
func (l Lock) Do(ctx context.Context, f func() error) error {
	if err := l.Acquire(ctx); err != nil {
		return err
	}
	defer l.Release()
	return f()
}
