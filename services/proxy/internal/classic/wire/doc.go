// Package wire has the vocabulary of the classic protocol: the codes of requests and answers, names, subscriptions, and
// records as clients read them.
//
// What this package does not do: it knows no connection and no broker group, and has neither state nor locks.
package wire
