// Package census counts who was active lately, so that what there is can be shared among them.
//
// What this package does not do: it knows no names. Each one keeps the number that it was given last.
package census
