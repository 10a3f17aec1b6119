package coordinator

import "maps"

// shrinking is a map that gives memory back when most of its keys have gone, which Go's maps do not. The zero value is
// empty. Readers use all.
type shrinking[V any] struct {
	all  map[string]V
	peak int
}

func (s *shrinking[V]) put(key string, value V) {
	if s.all == nil {
		s.all = map[string]V{}
	}
	s.all[key] = value
	s.peak = max(s.peak, len(s.all))
}

// remove may replace the map, so a caller that ranges over all goes on in the old one.
func (s *shrinking[V]) remove(key string) {
	delete(s.all, key)
	s.all = shrunk(s.all, &s.peak)
}

// shrunk returns a map, or a smaller copy if it has less than half of the keys that it had at its peak.
func shrunk[V any](all map[string]V, peak *int) map[string]V {
	const smallest = 8 // keys that every map has room for
	if *peak = max(*peak, len(all)); *peak <= smallest || len(all) >= *peak/2 {
		return all
	}
	*peak = len(all)
	smaller := make(map[string]V, len(all))
	maps.Copy(smaller, all)
	return smaller
}
