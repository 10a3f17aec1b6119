package route

import "github.com/tandemlog/tandem/pkg/grpcx"

// newConfigSyncConns returns the connections to the config sync nodes, which all clients of the proxy share.
//
// Producers and consumers share no connection to a storage. The answers to sends would wait there behind the records of
// a backlog, and reads that wait for a disk could take all of its streams.
func newConfigSyncConns(o Options) (*grpcx.Conns, error) {
	dialer, err := grpcx.NewDialer(grpcx.ClientOptions{
		TLS: o.TLS, Credentials: o.Credentials, Network: o.Network, Providers: grpcx.Providers{TracerProvider: o.Tracer},
	})
	if err != nil {
		return nil, err
	}
	return &grpcx.Conns{Dial: dialer.Dial}, nil
}
