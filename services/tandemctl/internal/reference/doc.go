// Package reference has only tests. They make the reference pages for keys and commands, and the example files
// that list every key, from the code. They fail while a file differs, and `make reference` has them write it.
package reference
