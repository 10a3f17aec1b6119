// Package node is the interface from a proxy to one broker group: append, read, lease and settle, with records and
// properties as bytes.
package node
