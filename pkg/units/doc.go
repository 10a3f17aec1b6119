// Package units has the one grammar of sizes and the one grammar of durations, for configurations, flags and forms.
//
// What this package does not do: it checks no range, and it reads no stored value.
package units
