package core

import "sync"

// generationSize is how many keys Generations remembers at least.
const generationSize = 10_000

// Generations remembers the latest keys, between 10,000 and twice as many. When newer is full, it replaces older; a
// client that still runs enters newer again with its next call. Its methods may be called concurrently.
type Generations[K comparable, V any] struct {
	mu           sync.RWMutex
	newer, older map[K]V
}

// Put remembers a value, and returns the one that it replaces.
func (g *Generations[K, V]) Put(key K, value V) (old V) {
	g.mu.Lock()
	defer g.mu.Unlock()
	old = g.find(key)
	if g.newer == nil || len(g.newer) >= generationSize {
		g.newer, g.older = map[K]V{}, g.newer
	}
	g.newer[key] = value
	return old
}

// Get returns the zero value for a key that is not remembered.
func (g *Generations[K, V]) Get(key K) V {
	g.mu.RLock()
	defer g.mu.RUnlock()
	return g.find(key)
}

func (g *Generations[K, V]) find(key K) V {
	if value, known := g.newer[key]; known {
		return value
	}
	return g.older[key]
}
