package ptree

import "slices"

// Editor makes a tree out of another one. It is for one goroutine.
type Editor[V any] struct {
	tree  Tree[V]
	token *editorToken
}

// Edit returns an Editor that starts from t.
func (t Tree[V]) Edit() *Editor[V] { return &Editor[V]{tree: t, token: &editorToken{}} }

// Tree returns what the edit has made so far. Later changes do not touch it.
func (e *Editor[V]) Tree() Tree[V] {
	e.token = &editorToken{}
	return e.tree
}

// Get finds an item, changes included.
func (e *Editor[V]) Get(key string) (Item[V], bool) { return e.tree.Get(key) }

// Len returns the number of items, changes included.
func (e *Editor[V]) Len() int { return e.tree.len }

// Put adds an item, or replaces the one with the same key.
func (e *Editor[V]) Put(item Item[V]) {
	if e.tree.root == nil {
		e.tree = Tree[V]{root: &node[V]{ownerToken: e.token, items: []Item[V]{item}}, len: 1}
		return
	}
	root, right := e.put(e.tree.root, item)
	if right != nil {
		root = &node[V]{ownerToken: e.token, children: []child[V]{root.asChild(), right.asChild()}}
	}
	e.tree.root = root
}

// copyOnWrite returns n, or a copy of it that the edit may change.
func (e *Editor[V]) copyOnWrite(n *node[V]) *node[V] {
	if n.ownerToken == e.token {
		return n
	}
	c := *n
	c.ownerToken = e.token
	c.items = slices.Clone(n.items)
	c.children = slices.Clone(n.children)
	return &c
}

// put returns the node with the item, and a second one where it had to be split.
func (e *Editor[V]) put(n *node[V], item Item[V]) (*node[V], *node[V]) {
	n = e.copyOnWrite(n)
	if n.children == nil {
		i, found := n.find(item.Key)
		if found {
			n.items[i] = item
			return n, nil
		}
		n.items = slices.Insert(n.items, i, item)
		e.tree.len++
		if len(n.items) <= maxWidth {
			return n, nil
		}
		at := splitIndex(len(n.items), i)
		right := &node[V]{ownerToken: e.token, items: slices.Clone(n.items[at:])}
		n.items = slices.Clone(n.items[:at])
		return n, right
	}
	i := n.childIndex(item.Key)
	below, extra := e.put(n.children[i].node, item)
	n.children[i] = below.asChild()
	if extra == nil {
		return n, nil
	}
	n.children = slices.Insert(n.children, i+1, extra.asChild())
	if len(n.children) <= maxWidth {
		return n, nil
	}
	at := splitIndex(len(n.children), i+1)
	right := &node[V]{ownerToken: e.token, children: slices.Clone(n.children[at:])}
	n.children = slices.Clone(n.children[:at])
	return n, right
}

// splitIndex halves a node, except where the new one came last: keys that come in their order leave full nodes behind.
func splitIndex(n, inserted int) int {
	if inserted == n-1 {
		return n - 1
	}
	return n / 2
}

// Delete removes an item, and reports whether it existed.
func (e *Editor[V]) Delete(key string) bool {
	if _, found := e.tree.Get(key); !found {
		return false
	}
	e.tree.len--
	root := e.remove(e.tree.root, key)
	for root != nil && len(root.children) == 1 {
		root = root.children[0].node
	}
	e.tree.root = root
	return true
}

// remove returns the node without key, which is in it; nil when nothing is left. Neighbours that fit together are
// joined.
func (e *Editor[V]) remove(n *node[V], key string) *node[V] {
	n = e.copyOnWrite(n)
	if n.children == nil {
		i, _ := n.find(key)
		n.items = slices.Delete(n.items, i, i+1)
		if len(n.items) == 0 {
			return nil
		}
		return n
	}
	i := n.childIndex(key)
	below := e.remove(n.children[i].node, key)
	switch {
	case below == nil && len(n.children) == 1:
		return nil
	case below == nil:
		n.children = slices.Delete(n.children, i, i+1)
		return n
	}
	n.children[i] = below.asChild()
	if i > 0 && canMerge(n.children[i-1].node, below) {
		i--
	} else if i+1 == len(n.children) || !canMerge(below, n.children[i+1].node) {
		return n
	}
	left := e.copyOnWrite(n.children[i].node)
	left.items = append(left.items, n.children[i+1].items...)
	left.children = append(left.children, n.children[i+1].children...)
	n.children[i] = left.asChild()
	n.children = slices.Delete(n.children, i+1, i+2)
	return n
}

func canMerge[V any](a, b *node[V]) bool {
	return len(a.items)+len(b.items) <= maxWidth/2 && len(a.children)+len(b.children) <= maxWidth/2
}
