// Package app offers the restore of an archive to code outside services/, which cannot import its packages. The
// simulation calls it with a disk and a bucket of its own.
//
// What this package does not do: it has no command line, and no logic of its own.
package app
