package epoch

import (
	"bytes"
	"fmt"
	"strconv"
	"strings"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/services/internal/epochs"
)

// ErrBadLineage is a lineage file that this version did not write.
var ErrBadLineage = errdefs.New(errdefs.DataLoss, "BAD_LINEAGE", "the lineage file cannot be read")

// Only a pair with a witness writes version 5.
const lineageVersion, witnessVersion = "lineage 4", "lineage 5"

// keyCountByVersion says how many entries of keys each version of the file has.
var keyCountByVersion = map[string]int{
	"lineage 1": 9, "lineage 2": 12, "lineage 3": 14, lineageVersion: 15, witnessVersion: 16,
}

// MarshalText returns l in the format of FORMAT.md.
func (l Lineage) MarshalText() ([]byte, error) {
	b := []byte(lineageVersion + "\n")
	if l.GroupAcks.WitnessRecordID != 0 {
		b = []byte(witnessVersion + "\n")
	}
	b = fmt.Appendf(b, "role %s\n", l.Role)
	b = fmt.Appendf(b, "promise %d %016x\n", l.Promised.Number, l.Promised.ID)
	b = fmt.Appendf(b, "candidate %d %016x\n", l.CandidateEpoch.Number, l.CandidateEpoch.ID)
	b = fmt.Appendf(b, "empty %t\nunclean %t\nopen %t\nsync-flush %t\n",
		l.LacksHistory, l.Unclean, l.WasWritable, l.SyncFlush)
	b = fmt.Appendf(b, "boot %q\nheld %d\n", l.BootID, l.DurableEnd)
	b = fmt.Appendf(b, "cluster %q\nbroker %q\nfile-size %d\n", l.Cluster, l.BrokerName, l.FileSize)
	b = fmt.Appendf(b, "required %d %d\nelected %t\n", l.GroupAcks.Min, l.GroupAcks.Max, l.EpochHasMajority)
	b = fmt.Appendf(b, "group %016x", l.Membership.PeersHash)
	for _, id := range l.Membership.Members {
		b = fmt.Appendf(b, " %d", id)
	}
	b = append(b, '\n')
	if l.GroupAcks.WitnessRecordID != 0 {
		b = fmt.Appendf(b, "witness %016x\n", l.GroupAcks.WitnessRecordID)
	}
	for _, e := range l.Epochs {
		b = fmt.Appendf(b, "epoch %d %d %016x\n", e.Epoch, e.Start, e.ID)
	}
	return append(b, "end\n"...), nil
}

// UnmarshalText reads what MarshalText wrote; ErrBadLineage names the line.
func (l *Lineage) UnmarshalText(text []byte) error {
	lines := strings.Split(string(bytes.TrimSuffix(text, []byte("\n"))), "\n")
	p := lineageParser{expectedKeys: lineageKeys[:keyCountByVersion[lines[0]]]}
	if len(p.expectedKeys) == 0 {
		return ErrBadLineage.With("line", 1).WithRemedy("the file is of another version: run the version that wrote it")
	}
	for i, line := range lines[1:] {
		if err := p.parseLine(line); err != nil {
			return ErrBadLineage.With("line", i+2).Wrap(err)
		}
	}
	if err := p.finish(); err != nil {
		return ErrBadLineage.Wrap(err)
	}
	*l = p.lineage
	return nil
}

// lineageKeys names the lines that precede the epoch history in the file, in their order.
var lineageKeys = [...]string{
	"role", "promise", "candidate", "empty", "unclean", "open", "sync-flush", "boot", "held", "cluster", "broker", "file-size",
	"required", "elected", "group", "witness",
}

type lineageParser struct {
	lineage      Lineage
	expectedKeys []string // the keys that the file's version has
	keysRead     int
	done         bool
}

func (p *lineageParser) parseLine(s string) error {
	key, rest, _ := strings.Cut(s, " ")
	switch {
	case p.done:
		return fmt.Errorf("%q behind the end", s)
	case p.keysRead < len(p.expectedKeys):
		if key != p.expectedKeys[p.keysRead] {
			return fmt.Errorf("%q where %q belongs", key, p.expectedKeys[p.keysRead])
		}
		p.keysRead++
		return p.parseField(key, rest)
	case s == "end":
		p.done = true
		return nil
	case key == "epoch":
		var e epochs.Entry
		if err := scanWords(rest, &e.Epoch, &e.Start, &e.ID); err != nil {
			return err
		}
		p.lineage.Epochs = append(p.lineage.Epochs, e)
		return nil
	}
	return fmt.Errorf("unknown key %q", key)
}

func (p *lineageParser) parseField(key, rest string) (err error) {
	l := &p.lineage
	switch key {
	case "role":
		for r, name := range roleNames {
			if name == rest && Role(r) != RoleUnset {
				l.Role = Role(r)
				return nil
			}
		}
		return fmt.Errorf("unknown role %q", rest)
	case "promise":
		return scanWords(rest, &l.Promised.Number, &l.Promised.ID)
	case "candidate":
		return scanWords(rest, &l.CandidateEpoch.Number, &l.CandidateEpoch.ID)
	case "empty":
		return scanWords(rest, &l.LacksHistory)
	case "unclean":
		return scanWords(rest, &l.Unclean)
	case "open":
		return scanWords(rest, &l.WasWritable)
	case "sync-flush":
		return scanWords(rest, &l.SyncFlush)
	case "boot":
		l.BootID, err = strconv.Unquote(rest)
	case "cluster":
		l.Cluster, err = strconv.Unquote(rest)
	case "broker":
		l.BrokerName, err = strconv.Unquote(rest)
	case "file-size":
		return scanWords(rest, &l.FileSize)
	case "required":
		return scanWords(rest, &l.GroupAcks.Min, &l.GroupAcks.Max)
	case "elected":
		return scanWords(rest, &l.EpochHasMajority)
	case "witness":
		return scanWords(rest, &l.GroupAcks.WitnessRecordID)
	case "group":
		words := []any{&l.Membership.PeersHash}
		l.Membership.Members = append(l.Membership.Members, make([]int64, strings.Count(rest, " "))...)
		for i := range l.Membership.Members {
			words = append(words, &l.Membership.Members[i])
		}
		return scanWords(rest, words...)
	default:
		return scanWords(rest, &l.DurableEnd)
	}
	return err
}

// finish checks that the file as a whole is complete and consistent.
func (p *lineageParser) finish() error {
	switch {
	case !p.done:
		return fmt.Errorf("it has no last line")
	case p.lineage.Promised.Number < 0 || p.lineage.CandidateEpoch.Number < 0 || p.lineage.DurableEnd < 0 ||
		p.lineage.FileSize < 0 || p.lineage.GroupAcks.Min < 0:
		return fmt.Errorf("a number is negative")
	}
	return CheckHistory(p.lineage.Epochs)
}

// scanWords reads words separated by one blank.
func scanWords(s string, dst ...any) error {
	words := strings.Split(s, " ")
	if len(words) != len(dst) {
		return fmt.Errorf("%d words where %d belong", len(words), len(dst))
	}
	for i, d := range dst {
		var err error
		switch d := d.(type) {
		case *int64:
			*d, err = strconv.ParseInt(words[i], 10, 64)
		case *int:
			*d, err = strconv.Atoi(words[i])
		case *uint64:
			*d, err = strconv.ParseUint(words[i], 16, 64)
		case *bool:
			*d, err = strconv.ParseBool(words[i])
		}
		if err != nil {
			return err
		}
	}
	return nil
}
