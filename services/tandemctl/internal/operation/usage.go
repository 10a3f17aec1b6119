package operation

import (
	"fmt"
	"strings"

	adminv1 "github.com/tandemlog/tandem/gen/tandem/admin/v1"
	clusterv1 "github.com/tandemlog/tandem/gen/tandem/cluster/v1"
	"github.com/tandemlog/tandem/pkg/human"
)

// StillCounting explains the stored bytes of a topic that are incomplete.
const StillCounting = "A node is still reading its consume queues, so some figures are too low. Ask again later."

// StoredText writes the stored bytes of a topic.
func StoredText(t *adminv1.TopicUsage) string {
	if t.GetIncomplete() {
		return "over " + human.Size(t.GetStoredBytes())
	}
	return human.Size(t.GetStoredBytes())
}

// ShareText writes a topic's part of some stored bytes.
func ShareText(t *adminv1.TopicUsage, total int64) string {
	return fmt.Sprintf("%.0f%%", 100*float64(t.GetStoredBytes())/float64(max(total, 1)))
}

// LibraryText writes the protocol, the language and the version of a client.
func LibraryText(c *clusterv1.Client) string {
	return strings.Join(strings.Fields(c.GetProtocol()+" "+c.GetLanguage()+" "+c.GetVersion()), " ")
}

// SecretText writes which secret a client uses, or "" for none.
func SecretText(c *clusterv1.Client) string {
	if c.GetSecret() == clusterv1.Client_SECRET_UNSPECIFIED {
		return ""
	}
	return strings.ToLower(strings.TrimPrefix(c.GetSecret().String(), "SECRET_"))
}
