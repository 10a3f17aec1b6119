// Package core is what a proxy does for clients of any protocol: it checks names and types, receives from the broker
// groups, keeps members in their groups, relays the checks of transactions, and measures calls. Its errors have errdefs
// reasons, which each protocol turns into its own codes.
//
// What this package does not do: it knows no protocol's messages or client quirks, and saves nothing.
package core
