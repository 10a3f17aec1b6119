// Package limits has the checks, bounds and conversions that all parts of the coordinator apply to the requests and
// responses of CoordinatorService. It serves no call itself.
package limits
