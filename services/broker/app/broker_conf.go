package app

import (
	"cmp"
	"errors"
	"log/slog"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/nearest"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/pkg/units"
)

var errNotHonoured = errdefs.New(errdefs.InvalidArgument, "KEY_NOT_HONOURED", "cannot be honoured")

// brokerConf turns the lines of RocketMQ's broker.conf into the broker's keys. A key of the broker that the user has
// set counts more than such a line.
type brokerConf struct {
	c *Config
	d service.Deriver

	lines   []service.Property          // that have a value, in the order of the file
	byKey   map[string]service.Property // the same
	used    map[string]bool
	leftOut []string // what the file means by the keys that it does not have
	elected bool     // the group has elected its master, so the file's roles do not count
	errs    []error
}

func newBrokerConf(c *Config, d service.Deriver, lines []service.Property) *brokerConf {
	b := &brokerConf{c: c, d: d, byKey: map[string]service.Property{}, used: map[string]bool{}}
	for _, p := range lines {
		if p.Value != "" { // RocketMQ prints a key that is not set in this way
			b.lines, b.byKey[p.Key] = append(b.lines, p), p
		}
	}
	return b
}

func (b *brokerConf) has(key string) bool { return b.byKey[key].Value != "" }

func (b *brokerConf) is(key, value string) bool { return strings.EqualFold(b.byKey[key].Value, value) }

// fail reports the line of key.
func (b *brokerConf) fail(key string, e *errdefs.Error) {
	b.errs = append(b.errs, service.At(b.byKey[key].Source, e.WithField(key)))
}

// set gives the broker's key own a value that follows from the line of key, if the file has that line.
func (b *brokerConf) set(own string, value any, key string) {
	if b.has(key) && !b.d.IsSet(own) {
		b.used[key] = true
		b.d.Set(own, value, b.byKey[key].Source)
	}
}

// assume gives the broker's key own a value that the file means by leaving a key out.
func (b *brokerConf) assume(own string, value any, meaning string) {
	if !b.d.IsSet(own) {
		b.d.Default(own, value, "RocketMQ's defaults")
		b.leftOut = append(b.leftOut, meaning)
	}
}

// number returns the value of a line, 0 without one.
func (b *brokerConf) number(key string, least, most int64) int64 {
	text := b.byKey[key].Value
	n, err := strconv.ParseInt(text, 10, 64)
	if text == "" || err == nil && least <= n && n <= most {
		return n
	}
	b.fail(key, errdefs.Invalid("", "%q is no whole number within %d and %d", text, least, most))
	return 0
}

// milliseconds is number for a line that may also have a duration.
func (b *brokerConf) milliseconds(key string, least int64) int64 {
	d, err := units.ParseDuration(b.byKey[key].Value)
	if n := d.Milliseconds(); err == nil && d%time.Millisecond == 0 && least <= n && n <= math.MaxInt32 {
		return n
	}
	return b.number(key, least, math.MaxInt32)
}

// size is number for a line that may also have a size.
func (b *brokerConf) size(key string, least, most int64) int64 {
	if n, err := units.ParseSize(b.byKey[key].Value); err == nil && least <= n && n <= most {
		return n
	}
	return b.number(key, least, most)
}

// ratio returns the value of a line within bounds, with a note if that changes what the storage gets.
func (b *brokerConf) ratio(key string, least, most int64) int64 {
	written := b.number(key, 0, math.MaxInt32)
	taken := min(max(written, least), most)
	if taken != written && b.has(key) && !b.d.IsSet("storage."+key) {
		b.d.Note(slog.LevelWarn, "%s: %s is %d, as %d is not within %d and %d", b.byKey[key].Source, key, taken, written,
			least, most)
	}
	return taken
}

// imageHome is HOME in the broker's image.
const imageHome = "/data"

// defaultStore returns RocketMQ's default folder, ~/store. In earlier images that was /store, so a volume that is
// mounted there stays in use, unless only the new folder has a log.
func (m machine) defaultStore() string {
	dir := filepath.Join(m.home, "store")
	if m.home == imageHome && m.exists("/store") && (m.exists("/store/commitlog") || !m.exists(dir+"/commitlog")) {
		return "/store"
	}
	return dir
}

// translate takes the keys that do not depend on the node's place in its group.
func (b *brokerConf) translate(m machine) error {
	if err := b.checkText(); err != nil {
		return err
	}
	if !b.d.IsSet("storage.storePathRootDir") && m.home != "" {
		dir := m.defaultStore()
		b.assume("storePathRootDir", dir, "storePathRootDir is "+dir)
	}
	if !b.d.IsSet("storePathRootDir") && !b.d.IsSet("storage.storePathRootDir") {
		return errdefs.Invalid("storePathRootDir", "means ~/store, and HOME is not set").WithRemedy("name the folder")
	}
	if !b.d.IsSet("brokerName") && !b.d.IsSet("storage.brokerName") { // the folder keeps it, and host names change
		b.leftOut = append(b.leftOut, "brokerName is "+b.c.BrokerName+" (RocketMQ takes the host name)")
	}
	b.refuse()
	b.refuseFolders()
	b.dropUnusableQuota()
	b.translateValues()
	b.translatePulls()
	b.translateRetention()
	b.translateElected()
	if len(b.c.Nodes) == 0 {
		b.translateSingle()
	}
	return errors.Join(b.errs...)
}

// logLine matches the key that a line of RocketMQ's log seems to have: its date.
var logLine = regexp.MustCompile(`^\d{4}-\d\d-\d\d$`)

// unusedInRocketMQ4 is a key that RocketMQ 4 prints, and that has nothing to do with the proxy's key of that name.
const unusedInRocketMQ4 = "maxDelayTime"

// checkText refuses lines that would be ignored although they are surely meant to count.
func (b *brokerConf) checkText() error {
	own, theirs := docs(), foreign()
	for _, p := range b.lines {
		near := nearest.To(p.Key, []string{"nodes", "storePathRootDir"})
		for _, section := range []string{"proxy.", "configsync.", "storage."} {
			if own[section+p.Key] != "" && theirs[p.Key] == "" && p.Key != unusedInRocketMQ4 {
				near = section + p.Key
			}
		}
		switch {
		case logLine.MatchString(p.Key):
			return service.At(p.Source, service.ErrConfigFile.WithMsg("this is a line of a log, as `mqbroker -p` prints them").
				WithRemedy("keep only key=value, as with sed 's/^.* main - //'"))
		case near != "":
			b.fail(p.Key, service.ErrUnknownKey.WithRemedy("did you mean %s?", near))
		}
	}
	return errors.Join(b.errs...)
}

func (b *brokerConf) refuse() {
	all := refusals()
	for _, p := range b.lines {
		r, ok := all[p.Key]
		if !ok {
			continue
		}
		b.used[p.Key] = true
		if p.Key == "enableDLegerCommitLog" {
			hosts := cmp.Or(b.dLedgerHosts(), anyHosts)
			r.remedy = strings.Replace(r.remedy, anyHosts, hosts+electedKeys(strings.Count(hosts, ",")+1), 1)
		}
		if !slices.Contains(r.harmless, strings.ToLower(p.Value)) {
			b.fail(p.Key, errNotHonoured.WithMsg("cannot be honoured: %s", r.why).WithRemedy("%s", r.remedy))
		}
	}
}

// dLedgerPeer matches a member in dLegerPeers, as n0-host:40911, with its host.
var dLedgerPeer = regexp.MustCompile(`[^;\s-]+-([\w.:\[\]-]+):\d+`)

// dLedgerHosts returns the value of nodes for the members of dLegerPeers, which should be equal for all their files.
// The members get the file's listenPort, unless some share a host, and so cannot all have that port.
func (b *brokerConf) dLedgerHosts() string {
	const portsApart = 20
	var hosts []string
	seen := map[string]int{}
	for _, peer := range dLedgerPeer.FindAllStringSubmatch(b.byKey["dLegerPeers"].Value, -1) {
		host := peer[1]
		if seen[host]++; seen[host] > 1 {
			host += ":" + strconv.Itoa(storagePort+portsApart*(seen[host]-1))
		}
		hosts = append(hosts, host)
	}
	port, err := strconv.Atoi(b.byKey["listenPort"].Value) // A wrong value is reported by itself.
	if err == nil && port != storagePort && len(seen) == len(hosts) {
		for i := range hosts {
			hosts[i] += ":" + strconv.Itoa(port)
		}
	}
	return strings.Join(hosts, ",")
}

// root returns the storage's folder.
func (b *brokerConf) root() string {
	if b.d.IsSet("storage.storePathRootDir") {
		return b.c.Storage.StorePathRootDir
	}
	return b.c.StorePathRootDir
}

// refuseFolders lets the log and the queues be named only where the storage has them.
func (b *brokerConf) refuseFolders() {
	for _, f := range []struct{ key, name, remedy string }{
		{"storePathCommitLog", "commitlog", "make that a link to the log's folder, or move all files there and remove the key"},
		{"storePathConsumeQueue", "consumequeue", "remove the key: the queues are built there from the log"},
	} {
		b.used[f.key] = true
		if own := filepath.Join(b.root(), f.name); b.has(f.key) && !sameFolder(b.byKey[f.key].Value, own) {
			b.fail(f.key, errNotHonoured.WithMsg("cannot be honoured: Tandem uses %s", own).WithRemedy("%s", f.remedy))
		}
	}
}

func sameFolder(a, b string) bool {
	one, err1 := os.Stat(a)
	other, err2 := os.Stat(b)
	if err1 == nil && err2 == nil {
		return os.SameFile(one, other)
	}
	a, err1 = filepath.Abs(a)
	b, err2 = filepath.Abs(b)
	return err1 == nil && err2 == nil && a == b
}

// dropUnusableQuota lets a file start whose quota cannot be read, as RocketMQ does.
func (b *brokerConf) dropUnusableQuota() {
	const enable, rate = "haFlowControlEnable", "maxHaTransferByteInSecond"
	drop := func(key, remedy string) {
		if b.has(key) {
			b.d.Note(slog.LevelWarn, "%s: %s is ignored: write %s", b.byKey[key].Source, key, remedy)
			b.used[key] = true
			delete(b.byKey, key)
		}
	}
	if !b.is(enable, "true") && !b.is(enable, "false") {
		drop(enable, "true or false")
	}
	if n, err := units.ParseSize(b.byKey[rate].Value); err != nil || n < 1 {
		drop(rate, "a positive number of bytes")
	}
}

// translateValues takes the keys that differ in name or unit at most.
func (b *brokerConf) translateValues() {
	for _, key := range slices.Sorted(maps.Keys(renamed)) {
		b.set(renamed[key], b.byKey[key].Value, key)
	}
	for _, key := range sameInStorage {
		b.set("storage."+key, b.byKey[key].Value, key)
	}
	millis := func(n int64) string { return strconv.FormatInt(n, 10) + "ms" }
	for _, key := range millisInStorage {
		b.set("storage."+key, millis(b.milliseconds(key, 0)), key)
	}
	const offsets, rarest = "flushConsumerOffsetInterval", 5000 // config sync saves no less often
	interval := b.milliseconds(offsets, 1)
	if b.set("configsync."+offsets, millis(min(interval, rarest)), offsets); b.used[offsets] && interval > rarest {
		b.d.Note(slog.LevelInfo, "%s: %s is %d, the longest that config sync allows",
			b.byKey[offsets].Source, offsets, rarest)
	}
	const timers = "timerMaxDelaySec" // The proxy's own limit would otherwise refuse the timers of gRPC clients.
	if most := time.Duration(b.c.Storage.TimerMaxDelaySec) * time.Second; b.used[timers] && most > b.c.Proxy.MaxDelayTime {
		b.set("proxy.maxDelayTime", most.String(), timers)
	}
	const queueFile, unit = "mappedFileSizeConsumeQueue", 20 // RocketMQ rounds up to whole units
	b.set("storage."+queueFile, (b.size(queueFile, 1, math.MaxInt32)+unit-1)/unit*unit, queueFile)
	b.d.Default("proxy.autoCreateTopicEnable", b.c.Storage.AutoCreateTopicEnable, "storage.autoCreateTopicEnable")
}

// translateRetention removes no message by a rule that the file does not name, as that could not be undone. Ratios are
// moved into RocketMQ's bounds, as it does itself.
func (b *brokerConf) translateRetention() {
	const age, when = "fileReservedTime", "deleteWhen"
	const expired, forced, force = "diskMaxUsedSpaceRatio", "diskSpaceCleanForciblyRatio", "cleanFileForciblyEnable"
	b.used[force] = true
	if !b.has(force) || b.is(force, "true") {
		b.set("storage."+forced, b.ratio(forced, 30, 85), forced)
		b.set("storage."+forced, 85, force)
	}
	if !b.d.IsSet("storage."+forced) && !b.has(force) {
		b.leftOut = append(b.leftOut, "without "+force+"=true, a full disk refuses sends "+
			"(RocketMQ removes the oldest messages above 85%)")
	}
	if !b.d.IsSet("storage."+age) && (b.has(when) || b.has(expired)) {
		b.assume(age, 72, age+" is 72h")
	}
	switch b.d.Inherit(age, "storage."+age); {
	case !b.d.IsSet("storage." + age):
		b.d.Note(slog.LevelWarn, "messages do not expire, as the file has no %s; RocketMQ's default is 72 hours", age)
	case b.c.Storage.FileReservedTime == 0:
		b.d.Note(slog.LevelInfo, "messages do not expire, as %s is 0; RocketMQ would remove them at once", age)
	default:
		most := int64(cmp.Or(b.c.Storage.DiskSpaceCleanForciblyRatio, 95))
		b.set("storage."+when, b.byKey[when].Value, when)
		b.set("storage."+expired, b.ratio(expired, 10, most), expired)
		if b.c.Storage.DeleteWhen != "" {
			b.assume("storage."+expired, min(75, most), expired+" is "+strconv.FormatInt(min(75, most), 10))
		}
	}
}

// plainKey matches the keys that are listed without quotes.
var plainKey = regexp.MustCompile(`^[\w.-]+$`)

// report says what the file has left out, and which of its keys are not used.
func (b *brokerConf) report() {
	if len(b.leftOut) > 0 {
		b.d.Note(slog.LevelInfo, "keys that the file does not set have these effects: %s", strings.Join(b.leftOut, "; "))
	}
	b.reportNoticeable()
	var ignored []string
	for _, p := range b.lines {
		switch {
		case b.used[p.Key]:
		case plainKey.MatchString(p.Key):
			ignored = append(ignored, p.Key)
		default:
			ignored = append(ignored, strconv.QuoteToASCII(p.Key))
		}
	}
	if len(ignored) > 0 {
		b.d.Note(slog.LevelInfo, "these keys of the file are ignored: %s", strings.Join(ignored, ", "))
	}
}
