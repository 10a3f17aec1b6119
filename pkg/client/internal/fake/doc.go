// Package fake is the gRPC server below the fake nodes of clienttest: it can be stopped and started again, counts
// calls, and sends errors as the services do. It does not know any service.
package fake
