package app

import (
	"strings"
	"testing"
)

func TestOnlyAKeyThatMakesADifferenceGetsAWarning(t *testing.T) {
	for text, want := range map[string]bool{
		// RocketMQ does not read these.
		"putMessageTimeout=1\nmaxTopicLength=64\nenableCleanExpiredOffset=true\ntimerInterceptDelayLevel=true": false,
		// Its applications do not notice these.
		"useStaticSubscription=true\nenableRegisterProducer=false": false,
		// Tandem does what these ask for.
		"storeReplyMessageEnable=false\nenableBroadcastOffsetStore=false\nappendTopicForTimerDeleteKey=true": false,

		"storeReplyMessageEnable=true":              true,
		"enableMultiDispatch=false":                 false,
		"enableMultiDispatch=false\nenableLmq=true": true,
	} {
		if notes := load(t, "broker.conf", text).notes; strings.Contains(notes, "applications may notice") != want {
			t.Errorf("%s\nhas the notes:\n%s", text, notes)
		}
	}
}
