package ptree

import (
	"iter"
	"math"
	"slices"
	"strings"
)

// maxWidth bounds the items of a leaf and the children of an inner node.
const maxWidth = 16

// Item is a key with its value.
type Item[V any] struct {
	Key      string
	Revision int64
	Value    V
}

// Tree is an immutable ordered map. The zero value is empty.
type Tree[V any] struct {
	root *node[V]
	len  int
}

// node is a leaf with items or an inner node with children.
type node[V any] struct {
	ownerToken *editorToken // the Editor that may change it; nil once that is done
	items      []Item[V]
	children   []child[V]
}

// child is a node with a summary, which lets a search skip it.
type child[V any] struct {
	*node[V]
	firstKey    string
	maxRevision int64 // the highest revision in the subtree
}

type editorToken struct{ _ byte }

// Len returns the number of items.
func (t Tree[V]) Len() int { return t.len }

// Get finds an item.
func (t Tree[V]) Get(key string) (Item[V], bool) {
	for n := t.root; n != nil; {
		if n.children == nil {
			i, found := n.find(key)
			if !found {
				break
			}
			return n.items[i], true
		}
		n = n.children[n.childIndex(key)].node
	}
	var none Item[V]
	return none, false
}

// find returns where key is, or would be, in a leaf.
func (n *node[V]) find(key string) (int, bool) {
	return slices.BinarySearchFunc(n.items, key, func(i Item[V], key string) int { return strings.Compare(i.Key, key) })
}

// childIndex returns which child key belongs to.
func (n *node[V]) childIndex(key string) int {
	i, found := slices.BinarySearchFunc(n.children, key, func(k child[V], key string) int { return strings.Compare(k.firstKey, key) })
	if !found && i > 0 {
		i--
	}
	return i
}

// Ascend returns the items from key on, in their order.
func (t Tree[V]) Ascend(from string) iter.Seq[Item[V]] {
	return func(yield func(Item[V]) bool) {
		if t.root != nil {
			t.root.ascend(from, yield)
		}
	}
}

func (n *node[V]) ascend(from string, yield func(Item[V]) bool) bool {
	if n.children == nil {
		i, _ := n.find(from)
		for ; i < len(n.items); i++ {
			if !yield(n.items[i]) {
				return false
			}
		}
		return true
	}
	for i := n.childIndex(from); i < len(n.children); i++ {
		if !n.children[i].ascend(from, yield) {
			return false
		}
	}
	return true
}

// ChangedAfter returns the items with a revision above the given one, in the order of their keys.
func (t Tree[V]) ChangedAfter(revision int64) iter.Seq[Item[V]] {
	return func(yield func(Item[V]) bool) {
		if t.root != nil {
			t.root.changedAfter(revision, yield)
		}
	}
}

func (n *node[V]) changedAfter(revision int64, yield func(Item[V]) bool) bool {
	for i := range n.items {
		if n.items[i].Revision > revision && !yield(n.items[i]) {
			return false
		}
	}
	for i := range n.children {
		if n.children[i].maxRevision > revision && !n.children[i].changedAfter(revision, yield) {
			return false
		}
	}
	return true
}

// asChild returns n with its summary.
func (n *node[V]) asChild() child[V] {
	k := child[V]{node: n, maxRevision: math.MinInt64}
	for i := range n.items {
		k.maxRevision = max(k.maxRevision, n.items[i].Revision)
	}
	for i := range n.children {
		k.maxRevision = max(k.maxRevision, n.children[i].maxRevision)
	}
	if n.children == nil {
		k.firstKey = n.items[0].Key
	} else {
		k.firstKey = n.children[0].firstKey
	}
	return k
}
