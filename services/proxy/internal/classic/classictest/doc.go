// Package classictest builds the surroundings that the tests of package classic's subjects need: broker groups without
// nodes, and connections that nobody reads.
package classictest
