// Package manual reads the code blocks of the manual's pages, and compares the output that a page shows with the real
// output. It runs nothing: deploy/e2e/pages and deploy/e2e/procedures do that.
package manual
