package ptree

// BulkLoader makes a tree of items that come in the order of their keys: it looks for no place, and leaves full nodes
// behind. The zero value is empty.
type BulkLoader[V any] struct {
	leaves      []child[V]
	currentLeaf []Item[V] // the leaf that is being filled
	maxRevision int64     // the highest revision in that leaf
	lastKey     string
}

// Len returns the number of items.
func (f *BulkLoader[V]) Len() int { return len(f.leaves)*maxWidth + len(f.currentLeaf) }

// Put appends an item. It returns false, and does nothing, unless the key is above all earlier keys.
func (f *BulkLoader[V]) Put(item Item[V]) bool {
	if item.Key <= f.lastKey && f.Len() > 0 {
		return false
	}
	if f.currentLeaf == nil {
		f.currentLeaf, f.maxRevision = make([]Item[V], 0, maxWidth), item.Revision
	}
	f.currentLeaf = append(f.currentLeaf, item)
	f.maxRevision, f.lastKey = max(f.maxRevision, item.Revision), item.Key
	if len(f.currentLeaf) == maxWidth {
		f.leaves, f.currentLeaf = append(f.leaves, f.finishLeaf()), nil
	}
	return true
}

func (f *BulkLoader[V]) finishLeaf() child[V] {
	return child[V]{node: &node[V]{items: f.currentLeaf}, firstKey: f.currentLeaf[0].Key, maxRevision: f.maxRevision}
}

// Tree returns the tree of the items. Put must not be called afterwards.
func (f *BulkLoader[V]) Tree() Tree[V] {
	t := Tree[V]{len: f.Len()}
	level := f.leaves
	if f.currentLeaf != nil {
		level = append(level, f.finishLeaf())
	}
	for len(level) > 1 {
		above := make([]child[V], 0, (len(level)+maxWidth-1)/maxWidth)
		for len(level) > 0 {
			n := min(len(level), maxWidth)
			above = append(above, (&node[V]{children: level[:n:n]}).asChild())
			level = level[n:]
		}
		level = above
	}
	if len(level) > 0 {
		t.root = level[0].node
	}
	return t
}
