package object

import (
	"encoding/json"
	"time"

	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
)

// TopicsTable is the name of the topics in [Point.Tables].
const TopicsTable = "topics.json"

// ParseTopics returns the topics of a table, each with its own retention, or with 0 if the default applies.
func ParseTopics(table []byte) (map[string]time.Duration, error) {
	topics, r := map[string]time.Duration{}, fastjson.NewReader(table)
	err := member(r, "topicConfigTable", func() error {
		return r.Object(func(key []byte) error {
			name := string(key)
			topics[name] = 0
			return member(r, "attributes", func() error {
				return member(r, rocketmq.AttributeReserveTime, func() error {
					raw, err := r.Raw()
					if err == nil {
						_ = json.Unmarshal([]byte(fastjson.Plain(raw)), &raw) // A number is already its text.
						topics[name] = rocketmq.ReserveTime(name, raw)
					}
					return err
				})
			})
		})
	})
	return topics, err
}

// member reads an object or a null, and calls read for the value of one key.
func member(r *fastjson.Reader, name string, read func() error) error {
	if r.Null() {
		return nil
	}
	return r.Object(func(key []byte) error {
		if string(key) != name {
			return r.Skip()
		}
		return read()
	})
}
