// Package access decides who gets into the proxy. It verifies a request's signature with the secrets of the account
// that the request names, and returns a caller whose rights pkg/grpcx/authz checks.
//
// Both signatures of RocketMQ's clients are HMAC-SHA1: gRPC clients sign the header x-mq-date-time, and classic clients
// sign the values of their fields and their body. Neither signature prevents a replay, so both need TLS.
//
// The package also bounds the calls of the admin API in number, size and time, so that they leave the proxy to the
// applications. These calls share no bound with sends and receives.
//
// What this package does not do: it does not know which right a request needs; the tables of classic and grpcv2 do. It
// compares no signed time with a clock, because clients put their local time there.
package access
