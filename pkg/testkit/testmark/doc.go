// Package testmark lets a test say, in its first line, which target of the Makefile leaves it out.
//
// A target lists the marks that it leaves out in TANDEM_TEST_SKIP. Without that variable, all tests run.
//
// What this package does not do: it does not shorten a test. A sweep does that itself under -short.
package testmark
