package queuefile

// ReadCached is ReadAt for a caller that must not wait for the disk. It returns false unless the file is open and the
// bytes are in memory. Anybody may call it.
func (r *FileList) ReadCached(b []byte, pos int64) bool {
	moves, start := r.timesPacked.Load(), r.FileStart(pos)
	if r.Packed() != nil {
		return false
	}
	r.pool.mu.Lock()
	h := r.pool.acquireIfOpen(fileKey{r, start})
	r.pool.mu.Unlock()
	if h == nil {
		return false
	}
	defer r.pool.releaseNoWait(h)
	return h.file.ReadCached(b, pos-start) && moves == r.timesPacked.Load()
}

// releaseNoWait is release, but leaves it to a goroutine to close a removed file, which may wait for the disk. The next
// release evicts a surplus file.
func (p *Pool) releaseNoWait(h *handle) {
	p.mu.Lock()
	defer p.mu.Unlock()
	h.users--
	switch {
	case h.users > 0:
	case h.dropped:
		go func() { _ = h.file.Close() }() // this user has written nothing
	default:
		p.idleCount++
	}
}
