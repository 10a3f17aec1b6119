package archive

import (
	"encoding/hex"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// version is a part of each key, so a program never lists the objects of a format that it does not know.
const version = "v1"

// ErrBadName is a key that no node of this format can have written.
var ErrBadName = errdefs.New(errdefs.InvalidArgument, "ARCHIVE_BAD_NAME", "the key names no object of an archive")

// Kind says what an object holds. It is also the name of the object's folder.
type Kind string

// The kinds of objects. The package comment describes them.
const (
	KindEpoch   Kind = "epoch"
	KindTail    Kind = "tail"
	KindPack    Kind = "pack"
	KindIndex   Kind = "index"
	KindPoint   Kind = "point"
	KindGap     Kind = "gap"
	KindMark    Kind = "mark"
	KindPin     Kind = "pin"
	KindParents Kind = "parents"
	KindExpired Kind = "expired"
)

var kinds = []Kind{
	KindEpoch, KindTail, KindPack, KindIndex, KindPoint, KindGap, KindMark, KindPin, KindParents, KindExpired,
}

// Name identifies an object within the archive of one log.
type Name struct {
	Kind Kind
	Range
	// Epoch wrote the bytes of a tail, pack, index or gap. For the other kinds it is the epoch of the object's writer.
	Epoch epochs.Key
	// Time is when the object was made.
	Time int64
	// Sum is the XXH3-128 of the object's content.
	Sum [16]byte
}

// Prefix returns the beginning of the keys of a log's objects.
func Prefix(cluster, broker string, logID uint64) string {
	return fmt.Sprintf("%s/%s/%016x/%s/", escape(cluster), escape(broker), logID, version)
}

// escape leaves nothing in a name that a file system or a bucket would interpret.
func escape(name string) string {
	if name == "" {
		return "%"
	}
	var out []byte
	for _, b := range []byte(name) {
		if 'a' <= b && b <= 'z' || 'A' <= b && b <= 'Z' || '0' <= b && b <= '9' || b == '-' || b == '_' {
			out = append(out, b)
		} else {
			out = fmt.Appendf(out, "%%%02X", b)
		}
	}
	return string(out)
}

// String returns the object's key without the [Prefix].
func (n Name) String() string {
	first, second := n.To, n.Time
	if n.Kind == KindPoint {
		first, second = math.MaxInt64-n.Time, n.To
	}
	return fmt.Sprintf("%s/%016x-%016x-%016x-%016x-%016x-%x",
		n.Kind, first, second, n.From, n.Epoch.Number, n.Epoch.ID, n.Sum)
}

// Upload returns what an index and its packs have in common, as the name of a pack without a sum.
func (n Name) Upload() Name {
	n.Kind, n.Sum = KindPack, [16]byte{}
	return n
}

// After returns the key, without the [Prefix], after which a listing finds the objects of a kind that end beyond an
// offset. It does not apply to points, which are sorted by time.
func After(kind Kind, offset int64) string {
	return fmt.Sprintf("%s/%016x.", kind, offset)
}

// Parse is the inverse of [Name.String]. It accepts no other spelling, and returns [ErrBadName].
func Parse(key string) (Name, error) {
	kind, rest, _ := strings.Cut(key, "/")
	fields := strings.SplitN(rest, "-", 6)
	if len(fields) != 6 || !slices.Contains(kinds, Kind(kind)) {
		return Name{}, ErrBadName.With("key", key)
	}
	// A field that does not parse is spelled differently afterwards, which the comparison below finds.
	var v [4]int64
	for i := range v {
		u, _ := strconv.ParseUint(fields[i], 16, 63)
		v[i] = int64(u)
	}
	id, _ := strconv.ParseUint(fields[4], 16, 64)
	sum, _ := hex.DecodeString(fields[5])
	n := Name{Kind: Kind(kind), Range: Range{From: v[2], To: v[0]}, Epoch: epochs.Key{Number: v[3], ID: id}, Time: v[1]}
	if n.Kind == KindPoint {
		n.Time, n.To = math.MaxInt64-v[0], v[1]
	}
	copy(n.Sum[:], sum)
	if n.String() != key || n.From > n.To || n.Epoch.Number == 0 || id == 0 {
		return Name{}, ErrBadName.With("key", key)
	}
	return n, nil
}
