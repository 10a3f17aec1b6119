package route

import "github.com/tandemlog/tandem/pkg/grpcx"

// nodeConns has one connection to each node, which all clients of the proxy share.
type nodeConns struct{ storages, configSyncs *grpcx.Conns }

func newNodeConns(o Options) (nodeConns, error) {
	settings := grpcx.ClientOptions{
		TLS: o.TLS, Credentials: o.Credentials, Network: o.Network, Providers: grpcx.Providers{TracerProvider: o.Tracer},
	}
	configSyncs, err := grpcx.NewDialer(settings)
	if err != nil {
		return nodeConns{}, err
	}
	settings.MaxMessage = o.MaxMessage
	storages, err := grpcx.NewDialer(settings)
	if err != nil {
		return nodeConns{}, err
	}
	return nodeConns{&grpcx.Conns{Dial: storages.Dial}, &grpcx.Conns{Dial: configSyncs.Dial}}, nil
}
