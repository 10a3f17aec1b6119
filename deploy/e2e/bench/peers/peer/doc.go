// Package peer is the main function of the programs beside it.
package peer
