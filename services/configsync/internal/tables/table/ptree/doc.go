// Package ptree is an immutable ordered map. An Editor makes the next Tree, which shares all unchanged nodes with the
// previous one. So readers use their tree without a lock while the next one is made. Each item has a revision, and a
// tree finds the items above a given revision without visiting the others.
//
// It is a B+ tree: items in the leaves, in the order of the keys; a node knows its first key and its highest revision.
// A change copies the nodes from the root to one leaf, about 2 KiB, once per Editor.
package ptree
