package entry

import "testing"

func TestAGroupHasOffsetsInLiteTopics(t *testing.T) {
	for topic, legal := range map[string]bool{
		"orders": true, "%LMQ%$orders$a-1": true, "%LMQ%$orders$": false, "%LMQ%$a b$c": false, "orders$a": false,
	} {
		if err := ValidateConsumedTopic(topic); (err == nil) != legal {
			t.Errorf("%s: %v", topic, err)
		}
		if err := validateImportedKey(OffsetKey(topic, "g")); (err == nil) != legal {
			t.Errorf("%s in a file: %v", topic, err)
		}
	}
	if ValidateTopicName("%LMQ%$orders$a") == nil {
		t.Error("a topic can be created with the name of a lite topic's queue")
	}
}
