// Command classicgo runs scenarios on RocketMQ's classic client for Go. Arguments: name server, prefix, client,
// scenarios. go.mod has the client 2.1.2, and next.mod a commit on the way to 2.1.3.
package main

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"sync"

	"github.com/apache/rocketmq-client-go/v2/rlog"
)

func main() {
	rlog.SetLogLevel("error")
	address, prefix, client, chosen := os.Args[1], os.Args[2], os.Args[3], os.Args[4]
	var all sync.WaitGroup
	for name := range strings.SplitSeq(chosen, ",") {
		all.Go(func() {
			s := &scene{names: []string{address}, topic: prefix + "-" + strings.ReplaceAll(client, ".", "") + "-" + name}
			detail, ok := s.play(scenarios()[name])
			line, _ := json.Marshal(map[string]any{"client": client, "scenario": name, "ok": ok, "detail": detail})
			fmt.Println(string(line))
		})
	}
	all.Wait()
}
