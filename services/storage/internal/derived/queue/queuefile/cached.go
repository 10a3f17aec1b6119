package queuefile

// ReadCached is ReadAt for a caller that must not wait for the disk. It returns false unless the file is open and the
// bytes are in memory. Anybody may call it.
func (r *FileList) ReadCached(b []byte, pos int64) bool {
	moves, start := r.packCount.Load(), r.Start(pos)
	if r.Packed() != nil {
		return false
	}
	r.pool.mu.Lock()
	h := r.pool.use(fileKey{r, start})
	r.pool.mu.Unlock()
	if h == nil {
		return false
	}
	defer r.pool.releaseAtOnce(h)
	return h.f.ReadCached(b, pos-start) && moves == r.packCount.Load()
}

// releaseAtOnce is release, but leaves it to a goroutine to close a removed file, which may wait for the disk. The next
// release evicts a surplus file.
func (p *Pool) releaseAtOnce(h *handle) {
	p.mu.Lock()
	defer p.mu.Unlock()
	h.users--
	switch {
	case h.users > 0:
	case h.gone:
		go func() { _ = h.f.Close() }() // this user has written nothing
	default:
		p.idle++
	}
}
