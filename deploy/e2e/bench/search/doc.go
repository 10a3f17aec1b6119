// Command search is the benchmark's client for searches by key. It is apart from ../load, which has to build against
// revisions that cannot search.
//
//	keys addr= count=                 puts so many messages, each with a key of its own, and waits for the index
//	search addr= count= under= time=  so many callers each search for one of these keys after the other
package main
