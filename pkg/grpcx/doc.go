// Package grpcx makes the gRPC servers and clients of Tandem, all alike.
//
// A Server carries TLS that follows its files, the interceptors below, health, reflection, keepalive and the limits on a
// message's size; Serve ends within a budget and returns nil only when no handler runs any more. A Dialer makes the other
// end with limits and keepalive that fit. Errors cross the wire by ToStatus and FromStatus: class, reason, message,
// field, metadata, remedy and retry pause arrive; what was wrapped around an errdefs.Error, and causes that are not
// errdefs errors (they may hold paths), stay on the server, in its log.
//
//	call -> observed -> tracked -> ToStatus -> logged -> recovered -> deadline -> handler
//
// go-grpc-middleware logs, recovers and selects. Its auth and ratelimit are not used: a Guard stands around the whole
// method, not only around its handler, and a refusal for load must keep its reason and its retry pause.
//
// A call that is not sampled is measured with labels that otelgrpc has made once for its method.
//
// A Dialer reaches a server of its own process over a connection in memory (ServerOptions.Direct). That is ordinary
// gRPC, which needs no socket, name lookup or certificate. A trusted caller in the process can also pass Go values, by
// Enter: its call is measured, traced and bounded in memory as a call of the method, but passes no Guard.
//
// The calls of ServerOptions.PacedService pass a Pacer, so that other calls are answered in time while clients use all
// CPU. The handler of a stream can wait without a goroutine, by returning a Suspension to a server with a Detacher.
//
// The end of a server:
//
//	ctx ends -> NOT_SERVING, no new connection, contexts of streams end with ErrDraining
//	         -> after 2/5 of DrainTimeout: streams still open are ended, whatever their handler does
//	         -> after DrainTimeout: connections are closed, contexts of unary calls end
//	         -> after DrainTimeout/2 more: ErrHandlersRunning names the methods that would not end
//
// Streams and connections are ended earlier if ServerOptions.StopTimeLeft leaves less time.
//
// What this package does not do: it decides nothing about retries or about which node to ask (pkg/client does), nor
// about who may call what: it carries Credentials, and puts a Guard (package authz) in front of the handlers.
package grpcx
