// Package diagnosis asks nodes for their status and says what is wrong with them and with their groups. It has no
// flags and prints nothing.
package diagnosis
