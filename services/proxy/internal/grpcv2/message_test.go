package grpcv2

import (
	"testing"

	"github.com/tandemlog/tandem/pkg/client"
)

func TestSystemPropertiesOfOtherProducers(t *testing.T) {
	m := outgoing(nil, &client.StoredMessage{Message: &client.Message{BornTimestamp: 5000, Properties: map[string]string{
		"TIMER_DELAY_SEC": "3", "__LITE_TOPIC": "session", "_SYS_MSG_PRIORITY_": "2", "TANDEM_FIRST_TOPIC": "t",
	}}})
	sys := m.GetSystemProperties()
	if sys.GetDeliveryTimestamp().GetSeconds() != 8 || sys.GetLiteTopic() != "session" || sys.GetPriority() != 2 ||
		len(m.GetUserProperties()) > 0 {
		t.Errorf("a consumer gets %v", m)
	}
}
