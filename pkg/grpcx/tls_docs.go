package grpcx

import "maps"

// WithTLSDocs returns the descriptions of a service's keys together with the descriptions of its section tls.
func WithTLSDocs(docs map[string]string) map[string]string {
	all := map[string]string{
		"tls.certFile": "The PEM file with this node's certificate, for its gRPC port and for its calls to other " +
			"nodes. If it is empty, the node does not use TLS.",
		"tls.keyFile": "The PEM file with the private key of `tls.certFile`.",
		"tls.caFile": "The PEM file with the certificate authorities that sign the certificates of other nodes and " +
			"of clients. If it is empty, the system's authorities are used.",
		"tls.requireClientCert": "If true, the gRPC port refuses callers that have no certificate from an " +
			"authority in `tls.caFile`.",
		"tls.mode": "Lets you turn TLS on one node at a time. With accept, the node accepts TLS and plain text, " +
			"and calls other nodes in plain text. With dial, it accepts both and calls with TLS. With require or an " +
			"empty value, a node that has a certificate uses only TLS.",
	}
	maps.Copy(all, docs)
	return all
}
