// Package route knows the broker groups behind a proxy: which of them accept writes, which topics and consumer groups
// each has, and where a message goes.
//
// Each Broker has an Appender and a Consumer, through which both protocols append, read, lease and settle.
//
// Entries of the tables are cached and refreshed in the background, so a send waits for no lookup, and the last known
// entry serves while config sync is away. A message without an ordering key goes to the queues in turn, and to another
// broker group if one fails. A message with a key always goes to the same queue, or fails. A message of a lite topic
// goes to the broker group that has the lite topic (lite_home.go).
//
// Routes lead no producer to a broker group that has had no master for longer than an election takes, unless the topic
// is ordered or has no other group (writable.go). The route of an ordered topic is complete in any outage (ordered.go),
// and a slave that has been away does not shorten it (stale.go).
//
// Requests do not wait for a broker group that is silent, or far away with an unchanged table (responsiveness.go). The
// caches forget deleted names (forget.go).
//
// Storages push their status, which also shows those without the topic table. Polls find the master and the config sync
// node that leads, but make no call while all nodes confirm their roles in time (heartbeats.go). Listed nodes of
// another broker group are never used.
//
// What this package does not do: it knows no client protocol, and saves nothing outside the tables.
package route
