// Package shelf keeps the units of many queues in one file, so that a queue which gets no messages needs no files and
// folders of its own. The format is in FORMAT.md of package queue.
//
// Entries are appended and never changed; a later one replaces an earlier one of its queue. Rewrite leaves out the
// ones that are not needed any more. Everything in the file can be built from the log, so what cannot be understood is
// passed over.
//
// One owner calls the methods of a Shelf. Anybody may read an Entry.
package shelf
