// Command golang runs scenarios on RocketMQ's gRPC client for Go. Arguments: endpoint, prefix, client, scenarios.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"sync"

	rmq "github.com/apache/rocketmq-clients/golang/v5"
)

func main() {
	endpoint, prefix, client, chosen := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	rmq.EnableSsl = prefix == "one" // the client's default; the balancer of calls speaks plain text
	var all sync.WaitGroup
	slots := make(chan struct{}, 4)
	for name := range strings.SplitSeq(chosen, ",") {
		slots <- struct{}{}
		all.Go(func() {
			defer func() { <-slots }()
			s := &scene{endpoint: endpoint, topic: prefix + "-" + strings.ReplaceAll(client, ".", "") + "-" + name}
			detail, ok := s.play(scenarios()[name])
			line, _ := json.Marshal(map[string]any{"client": client, "scenario": name, "ok": ok, "detail": detail})
			fmt.Println(string(line))
		})
	}
	all.Wait()
}
