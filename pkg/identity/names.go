package identity

import (
	"cmp"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/tandemlog/tandem/pkg/errdefs"
)

const (
	maxName   = 255 // bytes; a host name, which RocketMQ takes where none is set, fits
	nameMarks = "-_.%|"
)

// NodeLabels checks the keys that name a node of a broker group, and returns the labels of its metrics.
func NodeLabels(cluster, broker string, id int64) (map[string]string, error) {
	err := cmp.Or(CheckName("brokerClusterName", cluster), CheckName("brokerName", broker))
	if err == nil && id < 0 {
		err = errdefs.Invalid("brokerId", "%d is negative", id)
	}
	return map[string]string{"cluster": cluster, "broker": broker, "node": strconv.FormatInt(id, 10)}, err
}

// CheckName checks the name of a broker or a cluster: it appears in lists, commands and the origin of messages that were put
// again, where blanks and slashes part one thing from the next.
func CheckName(key, name string) error {
	switch {
	case name == "":
		return errdefs.Invalid(key, "is empty")
	case len(name) > maxName:
		return errdefs.Invalid(key, "has %d bytes, more than %d", len(name), maxName)
	case !utf8.ValidString(name):
		return errdefs.Invalid(key, "%q is not UTF-8", name)
	}
	for _, r := range name {
		if !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(nameMarks, r) {
			return errdefs.Invalid(key, "%q has a %q: a name has letters, digits and %s only", name, r, nameMarks)
		}
	}
	return nil
}
