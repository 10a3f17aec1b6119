package shape

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/rocketmq/fastjson"
	"github.com/tandemlog/tandem/pkg/vfs"
)

const filtersFile = "consumerFilter.json"

// tableDatabases are the folders in config/ in which a broker may keep its tables in RocksDB.
var tableDatabases = []string{"topics", "subscriptionGroups", "consumerOffsets", "metadata", "rdb"}

// usedOrHarmless are the names in config/ that need no warning. services/storage/docs/ROCKETMQ.md says why.
var usedOrHarmless = []string{
	topicsFile, "subscriptionGroup.json", offsetsFile, LightOffsetsFile, "delayOffset.json", "timercheck", "tandem",
	filtersFile, "consumerOrderInfo.json", "timermetrics", "transactionMetrics", "lost+found",
}

// WarnOfConfig adds a warning for all that config/ of the folder root has and that Tandem does not obey.
func (f *Folder) WarnOfConfig(fsys vfs.FS, root string) {
	config := dir{fsys, root}.sub(configDir)
	infos, err := config.list()
	if err != nil {
		f.warn("config/ cannot be listed: %v", err)
	}
	var seen, unknown []string
	for _, info := range infos {
		name := info.Name
		for _, suffix := range []string{".tmp", ".bak", ".broken"} {
			name = strings.TrimSuffix(name, suffix)
		}
		if slices.Contains(seen, name) || slices.Contains(usedOrHarmless, name) || slices.Contains(tableDatabases, name) {
			continue
		}
		seen = append(seen, name)
		switch what, known, err := config.notObeyed(name); {
		case !known:
			unknown = append(unknown, strconv.QuoteToASCII(info.Name))
		case err != nil:
			f.warn("config/%s is not used, and what it has cannot be said: %v", name, err)
		case what != "":
			f.warn("config/%s %s", name, what)
		}
	}
	if len(unknown) > 0 {
		f.warn("config/ has files that Tandem does not know, and does not use: %s", strings.Join(unknown, ", "))
	}
}

// notObeyed says what is lost with a file of RocketMQ's that Tandem does not use; "": it has nothing.
func (d dir) notObeyed(name string) (what string, known bool, err error) {
	var found []string
	switch name {
	case "topicQueueMapping.json":
		what = "has static topics, which Tandem does not have; their queues are served under this broker's own numbers"
		found, err = d.entries(name, "topicQueueMappingInfoMap", "")
	case "messageRequestMode.json":
		what = "lets classic consumers pop; here they pull, so members beyond the number of queues get nothing"
		found, err = d.entries(name, "messageRequestModeMap", `"POP"`)
	case "users", "acls":
		what = "has accounts or their rights in RocksDB, which are not taken over; see `tandemctl rights import`"
		if _, data, err := d.sub(name).database(); !data {
			return "", true, err
		}
		return what, true, nil
	case "tieredStoreMetadata.json":
		return "is of a tiered store; messages that are only there cannot be read", true, nil
	case "broker.properties":
		return "has settings from `mqadmin updateBrokerConfig`; they count only in the file that -c names", true, nil
	default:
		return "", false, nil
	}
	if len(found) == 0 {
		return "", true, err
	}
	return fmt.Sprintf("%s: %s", what, names(found)), true, err
}

// entries returns the quoted names in a field of a table whose values have a text in them.
func (d dir) entries(file, field, text string) (found []string, err error) {
	err = d.table(file, func(r *fastjson.Reader) error {
		found = nil
		return members(r, field, func(name string) error {
			value, err := r.Raw()
			if strings.Contains(value, text) {
				found = append(found, strconv.QuoteToASCII(name))
			}
			return err
		})
	})
	return found, err
}
