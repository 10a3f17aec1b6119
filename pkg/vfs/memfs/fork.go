package memfs

import "maps"

// Fork makes an independent file system of what the end of a process leaves, as CrashClone(All) does. In the fork,
// what was not synced is still not durable, so a later loss of power can take it.
func (f *FS) Fork() *FS {
	f.mu.Lock()
	defer f.mu.Unlock()
	out, forks := New(), forks{}
	out.root = forks.dir(f.root)
	out.quota.Store(f.quota.Load())
	for _, n := range forks {
		if file, ok := n.(*file); ok && file.links > 0 {
			out.used.Add(int64(file.live.reserved.count()) * pageSize)
		}
	}
	return out
}

// forks has the copy of each node, which may have both a live and a durable name.
type forks map[node]node

func (fs forks) names(names map[string]node) map[string]node {
	out := make(map[string]node, len(names))
	for name, n := range names {
		if fs[n] == nil {
			switch n := n.(type) {
			case *dir:
				fs.dir(n)
			case *file:
				fs[n] = n.fork()
			}
		}
		out[name] = fs[n]
	}
	return out
}

func (fs forks) dir(d *dir) *dir {
	out := &dir{touched: maps.Clone(d.touched), mod: d.mod}
	fs[d] = out
	out.entries, out.durable = fs.names(d.entries), fs.names(d.durable)
	return out
}

// fork returns a copy in which all pages are dirty.
func (f *file) fork() *file {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.synced.shared = true
	out := &file{links: f.links, mod: f.mod, live: f.freeze(), synced: f.synced}
	out.synced.reserved = f.synced.reserved.clone()
	return out
}
