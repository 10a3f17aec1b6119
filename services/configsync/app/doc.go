// Package app is the configuration of a config sync node and the wiring of its parts, with the tests of the whole service.
package app
