// Package wire has the vocabulary of the classic protocol: the codes of requests and answers, the code for each error,
// legal names, subscriptions, and records as clients read them.
//
// What this package does not do: it knows no connection, and has neither state nor locks.
package wire
