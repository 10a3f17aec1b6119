package lite

import "maps"

// ShrinkingMap gives memory back when most of its keys have gone, which a plain map does not. The zero value is empty.
type ShrinkingMap[V any] struct {
	// All is for reading only.
	All     map[string]V
	peakLen int
}

// Put sets the value of a key.
func (s *ShrinkingMap[V]) Put(key string, value V) {
	if s.All == nil {
		s.All = map[string]V{}
	}
	s.All[key] = value
	s.peakLen = max(s.peakLen, len(s.All))
}

// Remove removes a key. It may replace the map, so a caller that ranges over All goes on in the old one.
func (s *ShrinkingMap[V]) Remove(key string) {
	delete(s.All, key)
	s.All = ShrinkMap(s.All, &s.peakLen)
}

// ShrinkMap returns a map, or a smaller copy if it has less than half of the keys that it had at its peak.
func ShrinkMap[V any](all map[string]V, peak *int) map[string]V {
	const smallest = 8 // keys that every map has room for
	if *peak = max(*peak, len(all)); *peak <= smallest || len(all) >= *peak/2 {
		return all
	}
	*peak = len(all)
	smaller := make(map[string]V, len(all))
	maps.Copy(smaller, all)
	return smaller
}
