package app

import (
	"regexp"
	"strings"
	"testing"
)

const (
	threePeers = "dLegerPeers=n0-mq-0:40911;n1-mq-1:40911;n2-mq-2:40911\n"
	fivePeers  = "dLegerPeers=n0-mq-0:40911;n1-mq-1:40911;n2-mq-2:40911;n3-mq-3:40911;n4-mq-4:40911\n"
	threeNodes = "nodes=mq-0,mq-1,mq-2\n"
	fiveNodes  = "nodes=mq-0,mq-1,mq-2,mq-3,mq-4\n"
	controller = "controllerAddr=ctl:9878\n"
)

func TestAGroupThatElectedItsMasterKeepsItsGuarantees(t *testing.T) {
	for group, required := range map[string]string{
		threePeers + threeNodes: "1", fivePeers + fiveNodes: "2", controller + threeNodes: "1", controller + fiveNodes: "2",
		controller + "nodes=mq-0,mq-1\nwitness=mq-2\n": "1",
	} {
		for _, line := range []string{
			"", "brokerRole=ASYNC_MASTER", "brokerRole=SLAVE", "brokerId=0", "brokerId=-1", "inSyncReplicas=1",
		} {
			t.Run(group+line, func(t *testing.T) {
				for node, role := range map[string]string{"mq-0": syncMaster, "mq-1": slave} {
					load(t, "broker.conf", group+line, "node="+node).has(t, "storage.brokerRole="+role,
						"storage.ha.masterRole=SYNC_MASTER", "storage.ha.failover=true", "storage.ha.required="+required)
				}
			})
		}
	}
}

func TestTheRefusalOfDLedgerModeHasTheLinesThatKeepItsGuarantees(t *testing.T) {
	for peers, want := range map[string][]string{
		threePeers: {"storage.ha.failover=true", "storage.ha.required=1"},
		fivePeers:  {"storage.ha.failover=true", "storage.ha.required=2"},
		"dLegerPeers=n0-mq-0:40911;n1-mq-1:40911\n": {"storage.ha.failover=false"},
	} {
		refusal := load(t, "broker.conf", peers+"enableDLegerCommitLog=true").err
		lines := regexp.MustCompile(`\b(nodes|storage\.ha\.\w+)=[^\s;]+`).FindAllString(refusal.Error(), -1)
		load(t, "broker.conf", strings.Join(lines, "\n")).has(t, append(want, "storage.ha.masterRole=SYNC_MASTER")...)
	}
}

func TestAGroupThatLosesItsFailoverIsReported(t *testing.T) {
	const lost = "and no longer does"
	for text, reported := range map[string]bool{
		threePeers + threeNodes + "storage.ha.masterRole=ASYNC_MASTER":                   true,
		threePeers + threeNodes + "storage.brokerRole=ASYNC_MASTER":                      true,
		controller + threeNodes + "inSyncReplicas=3":                                     true,
		controller + "nodes=mq-0,mq-1":                                                   true,
		threePeers + threeNodes + "enableDLegerCommitLog=false\nbrokerRole=ASYNC_MASTER": false,
	} {
		l := load(t, "broker.conf", text)
		l.has(t, "storage.ha.failover=false")
		if strings.Contains(l.notes, lost) != reported {
			t.Errorf("%s\nhas the notes:\n%s", text, l.notes)
		}
	}
}

func TestKeysThatApplicationsNoticeAreReported(t *testing.T) {
	const warning = "has no effect, and applications may notice"
	l := load(t, "broker.conf", "rejectPullConsumerEnable=true\ndefaultMessageRequestMode=POP\npreferredLeaderId=n0\n"+
		"longPollingEnable=TRUE\nsendMessageThreadPoolNums=4\nmaxDelayTime=40")
	for _, want := range []string{
		`broker.conf:1: rejectPullConsumerEnable="true" ` + warning, `defaultMessageRequestMode="POP" ` + warning,
		`preferredLeaderId="n0" ` + warning, "are ignored: longPollingEnable, sendMessageThreadPoolNums, maxDelayTime",
	} {
		if !strings.Contains(l.notes, want) {
			t.Errorf("the notes lack %q:\n%s", want, l.notes)
		}
	}
	dealtWith := foreign()
	for _, n := range noticeables {
		for line := range strings.FieldsSeq(n.lines) {
			key, _, _ := strings.Cut(line, "=")
			if dealtWith[key] != "" {
				t.Errorf("%s is listed twice", key)
			}
			dealtWith[key] = n.instead
		}
	}
}
