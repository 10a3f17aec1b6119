package pauses

import (
	"testing"
	"time"
)

func TestOnlyPullsToTheKilledBrokerCountAsLost(t *testing.T) {
	const log = `- execute the pull request exception, group=failed-at-once, messageQueue=MessageQueue [queueId=1]
org.apache.rocketmq.remoting.exception.RemotingSendRequestException: send request failed
- remove timeout request, ResponseFuture [timeoutMillis=30000, beginTimestamp=2000, countDownLatch=1]
- execute the pull request exception, group=waited, messageQueue=MessageQueue [queueId=7]
org.apache.rocketmq.remoting.exception.RemotingTimeoutException: wait response on the channel </192.0.2.1:8081> timeout
`
	if groups := groupsWithLostPulls(log, "192.0.2.1", time.UnixMilli(2001)); len(groups) != 1 || !groups["waited"] {
		t.Errorf("a pull from before the kill excuses %v", groups)
	}
	if groups := groupsWithLostPulls(log, "192.0.2.1", time.UnixMilli(1999)); len(groups) != 0 {
		t.Errorf("a pull from after the kill excuses %v", groups)
	}
	if groups := groupsWithLostPulls(log, "192.0.2.1", time.UnixMilli(40000)); len(groups) != 0 {
		t.Errorf("a pull that had timed out before the kill excuses %v", groups)
	}
	if groups := groupsWithLostPulls(log, "192.0.2.2", time.UnixMilli(2001)); len(groups) != 0 {
		t.Errorf("a pull to a living broker excuses %v", groups)
	}
}
