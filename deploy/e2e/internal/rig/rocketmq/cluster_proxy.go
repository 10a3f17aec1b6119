package rocketmq

import (
	"fmt"
	"os/exec"
)

// ProxyReady is what a proxy prints when it is up.
const ProxyReady = "startup successfully"

// LiteSettings let a broker have lite topics.
var LiteSettings = []string{"enableLmq=true", "enableMultiDispatch=true"}

// ClusterProxyPorts is how many free ports in a row ClusterProxy needs. gRPC clients use the first.
const ClusterProxyPorts = 2

// ClusterProxy returns a proxy in a process of its own. Only such a proxy can receive from lite topics.
func (q *RocketMQ) ClusterProxy(dir string, firstPort int, nameServer string, flags []string) *exec.Cmd {
	conf := write(dir, "proxy.json",
		`{"rocketMQClusterName": "tandem", "localServeAddr": "127.0.0.1", "remotingAccessAddr": "127.0.0.1",`,
		fmt.Sprintf(`"grpcServerPort": %d, "remotingListenPort": %d}`, firstPort, firstPort+1))
	return q.Java(dir, flags, "org.apache.rocketmq.proxy.ProxyStartup", "-pc", conf, "-pm", "cluster", "-n", nameServer)
}
