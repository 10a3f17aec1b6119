package register

import (
	"fmt"
	"strconv"

	"github.com/tandemlog/tandem/pkg/ieeecrc"
	"github.com/tandemlog/tandem/pkg/rocketmq"
	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
	"github.com/tandemlog/tandem/services/configsync/internal/tables/table/entry"
)

// memberTopic is followed by a broker's name. By that topic its slaves know whether they are alone.
const memberTopic = "rmq_sys_SYNC_BROKER_MEMBER_"

// Registration returns the fields and the body of a REGISTER_BROKER request. v is the topic table's version: of two
// masters, a name server keeps the one whose state is newer. Clients get a route to the topics.
func Registration(
	cluster, name, addr, haAddr string, v entry.Version, topics ...*entry.TopicConfig,
) (fields map[string]string, body []byte) {
	body = appendTopics(nil, name, v, topics)
	fields = brokerFields(cluster, name, addr)
	fields["haServerAddr"], fields["compressed"] = haAddr, "false"
	fields["bodyCrc32"] = strconv.Itoa(int(ieeecrc.Sum(body) & 0x7fffffff))
	return fields, body
}

// appendTopics appends the body: two topics that no client may read or write, and the others.
func appendTopics(b []byte, broker string, v entry.Version, topics []*entry.TopicConfig) []byte {
	b = fmt.Appendf(b, `{"filterServerList":[],"topicConfigSerializeWrapper":{`+
		`"dataVersion":{"counter":%d,"stateVersion":%d,"timestamp":%d},"topicConfigTable":`, v.Counter, v.Epoch, v.Timestamp)
	w := fastjson.NewWriter(b, false)
	w.Begin()
	for _, name := range []string{broker, memberTopic + broker} {
		t := entry.NewTopic(name)
		t.ReadQueues, t.WriteQueues, t.Perm = 1, 1, entry.PermInherit
		w.Key(name)
		t.WriteJSON(w)
	}
	for _, t := range topics {
		// With the template of new topics in its route, clients would send those here, where they may not be created.
		if t.Name != broker && t.Name != memberTopic+broker && t.Name != rocketmq.TopicAutoCreate {
			w.Key(t.Name)
			t.WriteJSON(w)
		}
	}
	w.End()
	return append(w.Bytes(), "}}"...)
}
