package app

import (
	"strings"
	"testing"
)

func TestBrokerConfSetsTheLimitsOfAPull(t *testing.T) {
	const count, bytes = "maxTransferCountOnMessage", "maxTransferBytesOnMessage"
	for lines, want := range map[string]string{
		count + "InMemory=500\n" + count + "InDisk=8": "proxy.classic.maxPullMessages=500",
		count + "InMemory=10":                         "proxy.classic.maxPullMessages=10",
		count + "InDisk=100":                          "proxy.classic.maxPullMessages=100",
		count + "InMemory=5000":                       "proxy.classic.maxPullMessages=1024",
		bytes + "InMemory=4194304":                    "proxy.classic.maxPullBytes=4MiB",
		bytes + "InDisk=104857600":                    "proxy.classic.maxPullBytes=15MiB",
		bytes + "InMemory=8388608":                    "storage.maxReplySize=9MiB",
	} {
		l := load(t, "broker.conf", lines)
		l.has(t, want)
		if strings.Contains(l.notes, "ignored") {
			t.Errorf("%s: %s", lines, l.notes)
		}
	}
}
