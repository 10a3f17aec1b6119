// Package upgrade keeps lite topics and lite groups out of the tables while a known node or proxy is of release 4 or
// older. Such a storage would build no light queues, and such a coordinator or proxy would serve no lite consumer.
//
// The gate asks when an entry is to become a lite one. It asks the storages and config sync nodes that this node knows,
// those that they know, and those that the proxies have in their routes. Proxies are known by their announcements.
//
// A peer that does not answer may be an old one. It keeps the gate shut, unless it has answered as an upgraded one
// since this process started, or the tables have lite entries already. Other silent addresses do not count, as this
// node may have no way to reach them.
//
// What this package does not do: it does not keep an old program from joining later.
package upgrade
