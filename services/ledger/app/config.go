package app

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/tandemlog/tandem/pkg/errdefs"
	"github.com/tandemlog/tandem/pkg/grpcx"
	"github.com/tandemlog/tandem/pkg/grpcx/authz"
	"github.com/tandemlog/tandem/pkg/identity"
	"github.com/tandemlog/tandem/pkg/nearest"
	"github.com/tandemlog/tandem/pkg/service"
	"github.com/tandemlog/tandem/services/ledger/internal/consensus/raft"
	"github.com/tandemlog/tandem/services/ledger/internal/entrylog/entry"
	"github.com/tandemlog/tandem/services/ledger/internal/idempotency"
)

// Config is the whole configuration of a ledger. Names follow DLedger's where there is one; docs says what each key means.
// The zero file runs: loopback, ./data, a group of one, which takes appends once it was bootstrapped.
type Config struct {
	service.Common

	Group              string   `yaml:"group"`
	SelfID             string   `yaml:"selfId"`
	Peers              []string `yaml:"peers"`
	PreferredLeaderIDs []string `yaml:"preferredLeaderIds"`
	StorePath          string   `yaml:"storePath"`
	Listen             string   `yaml:"listen"`

	Flush                       string        `yaml:"flush"`
	FlushFileInterval           time.Duration `yaml:"flushFileInterval"`
	MappedFileSizeForEntryData  service.Size  `yaml:"mappedFileSizeForEntryData"`
	MappedFileSizeForEntryIndex service.Size  `yaml:"mappedFileSizeForEntryIndex"`
	VerifyOnStart               bool          `yaml:"verifyOnStart"`
	FileReservedTime            service.Hours `yaml:"fileReservedTime"`
	MaxLogSize                  service.Size  `yaml:"maxLogSize"`

	MinElectionTimeout             time.Duration `yaml:"minElectionTimeout"`
	MaxElectionTimeout             time.Duration `yaml:"maxElectionTimeout"`
	HeartBeatTimeInterval          time.Duration `yaml:"heartBeatTimeInterval"`
	LeaderLease                    bool          `yaml:"leaderLease"`
	LeadershipTransferWaitTimeout  time.Duration `yaml:"leadershipTransferWaitTimeout"`
	MaxLeadershipTransferWaitIndex int           `yaml:"maxLeadershipTransferWaitIndex"`

	PeerPushThrottlePoint service.Size `yaml:"peerPushThrottlePoint"`
	PeerPushQuota         service.Size `yaml:"peerPushQuota"`

	MaxBodySize           service.Size  `yaml:"maxBodySize"`
	MaxBatchEntries       int           `yaml:"maxBatchEntries"`
	MaxBatchSize          service.Size  `yaml:"maxBatchSize"`
	AppendTimeout         time.Duration `yaml:"appendTimeout"`
	MaxPendingRequestsNum int           `yaml:"maxPendingRequestsNum"`
	IdempotenceWindow     int           `yaml:"idempotenceWindow"`

	TLS          grpcx.TLSSection `yaml:"tls"`
	Rights       authz.Section    `yaml:"rights"`
	MaxReplySize service.Size     `yaml:"maxReplySize"`

	members map[raft.NodeID]string // Peers, taken apart by Validate
}

const (
	flushSync  = "sync"
	flushAsync = "async"

	// maxBody is what fits into the largest entry.
	maxBody = entry.MaxSize - entry.HeaderSize - idempotency.TrailerSize
	// requestRoom is what a request has besides its bodies at most, bytes.
	requestRoom = 1 << 20
)

func defaultConfig() *Config {
	return &Config{
		Common: service.Defaults("127.0.0.1:20913"), Rights: authz.DefaultSection(),
		Group: "default", SelfID: "n0", StorePath: "./data", Listen: "127.0.0.1:20911",
		Flush: flushSync, FlushFileInterval: 10 * time.Millisecond,
		MinElectionTimeout: time.Second, MaxElectionTimeout: 2 * time.Second, HeartBeatTimeInterval: 200 * time.Millisecond,
		LeaderLease: true, LeadershipTransferWaitTimeout: time.Second, MaxLeadershipTransferWaitIndex: 1000,
		MaxBatchEntries: 4096, MaxBatchSize: 4 << 20, AppendTimeout: 5 * time.Second, MaxPendingRequestsNum: 128 << 10,
		IdempotenceWindow: 256 << 10, MaxReplySize: grpcx.DefaultMaxMessage, PeerPushThrottlePoint: 300 << 20,
	}
}

// Validate checks every key and fills in what follows from others. The error names the key.
func (c *Config) Validate() error {
	for _, check := range []func() error{
		c.checkIdentity, c.checkPeers, c.checkFiles, c.checkRetention, c.checkElections, c.checkLimits, c.checkTLS,
		c.checkRights,
	} {
		if err := check(); err != nil {
			return err
		}
	}
	return nil
}

func (c *Config) checkIdentity() error {
	switch {
	case c.Group == "":
		return errdefs.Invalid("group", "is empty")
	case c.StorePath == "":
		return errdefs.Invalid("storePath", "is empty")
	case !nearest.Fold(&c.Flush, flushSync, flushAsync):
		return errdefs.Invalid("flush", "%q is neither %s nor %s", c.Flush, flushSync, flushAsync)
	}
	if err := checkID("selfId", c.SelfID); err != nil {
		return err
	}
	c.Telemetry.Group = map[string]string{"group": strings.ToValidUTF8(c.Group, "?"), "node": c.SelfID}
	return identity.CheckAddress("listen", c.Listen)
}

// checkID checks the id of a member.
func checkID(key, id string) error {
	const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_."
	if id == "" || len(id) > 64 || strings.Trim(id, letters) != "" {
		return errdefs.Invalid(key, "%q is not made of 1 to 64 letters, digits, _ and .", id)
	}
	return nil
}

// maxPeers is what package consensus counts with.
const maxPeers = 15

func (c *Config) checkPeers() error {
	c.members = map[raft.NodeID]string{}
	if len(c.Peers) == 0 {
		c.members[raft.NodeID(c.SelfID)] = c.Listen
	}
	if len(c.Peers) > maxPeers {
		return errdefs.Invalid("peers", "has %d members, more than %d", len(c.Peers), maxPeers)
	}
	var before []identity.Own
	for i, p := range c.Peers {
		key := fmt.Sprintf("peers[%d]", i)
		id, addr, ok := strings.Cut(p, "-")
		if !ok {
			return errdefs.Invalid(key, "%q is not id-host:port", p).WithRemedy("write for example n0-127.0.0.1:20911")
		}
		if err := cmp.Or(checkID(key, id), identity.CheckAddress(key, addr)); err != nil {
			return err
		}
		same := func(o identity.Own) bool { return o.Address == addr }
		if c.members[raft.NodeID(id)] != "" || slices.ContainsFunc(before, same) || identity.Is(addr, before) != "" {
			return errdefs.Invalid(key, "%s: its id or its address is listed twice", p)
		}
		c.members[raft.NodeID(id)] = addr
		before = append(before, identity.Own{Key: key, Address: addr})
	}
	if err := c.checkSelf(); err != nil {
		return err
	}
	for i, id := range c.PreferredLeaderIDs {
		later := len(c.Peers) == 0 && checkID("", id) == nil // the folder may name members that `peers` does not
		if c.members[raft.NodeID(id)] == "" && !later || slices.Index(c.PreferredLeaderIDs, id) != i {
			return errdefs.Invalid(fmt.Sprintf("preferredLeaderIds[%d]", i), "%s is no member of peers, or is listed twice", id)
		}
	}
	return nil
}

// checkSelf checks what peers say of this node, and the size of the group.
func (c *Config) checkSelf() error {
	own := c.members[raft.NodeID(c.SelfID)]
	switch {
	case own == "":
		return errdefs.Invalid("selfId", "%s is none of the members in peers: %s", c.SelfID, strings.Join(c.Peers, ", ")).
			WithRemedy("`peers` lists all members, this node too, and is the same on all of them")
	case len(c.Peers) == 2:
		return errdefs.Invalid("peers", "has 2 members: each append needs both, so that either one that stops is the end of both").
			WithRemedy("name three or more, or leave it empty for a node alone")
	}
	return nil
}

// ids are the members in order.
func (c *Config) ids() []raft.NodeID { return slices.Sorted(maps.Keys(c.members)) }

func (c *Config) checkFiles() error {
	for _, s := range []struct {
		key  string
		size service.Size
	}{
		{"mappedFileSizeForEntryData", c.MappedFileSizeForEntryData},
		{"mappedFileSizeForEntryIndex", c.MappedFileSizeForEntryIndex},
	} {
		if n := int64(s.size); n != 0 && (n < 4<<10 || n > 1<<31-entry.UnitSize || n%entry.UnitSize != 0) {
			return errdefs.Invalid(s.key, "%v is not a multiple of %d B within 4KiB and 2GiB", s.size, entry.UnitSize)
		}
	}
	if c.MaxBodySize == 0 {
		c.MaxBodySize = maxBody
		if f := c.MappedFileSizeForEntryData; f != 0 {
			c.MaxBodySize = min(c.MaxBodySize, f-entryRoom)
		}
	}
	if n := c.MaxBodySize; n < 1 || n > maxBody {
		return errdefs.Invalid("maxBodySize", "%v is not within 1B and %v", n, service.Size(maxBody))
	}
	if f := c.MappedFileSizeForEntryData; f != 0 && f < c.MaxBodySize+entryRoom {
		return errdefs.Invalid("mappedFileSizeForEntryData", "%v holds no entry of maxBodySize %v", f, c.MaxBodySize).
			WithRemedy("raise it, or lower maxBodySize")
	}
	return nil
}

func (c *Config) checkElections() error {
	for _, d := range []struct {
		key string
		d   time.Duration
	}{
		{"flushFileInterval", c.FlushFileInterval},
		{"minElectionTimeout", c.MinElectionTimeout},
		{"maxElectionTimeout", c.MaxElectionTimeout},
		{"heartBeatTimeInterval", c.HeartBeatTimeInterval},
		{"leadershipTransferWaitTimeout", c.LeadershipTransferWaitTimeout},
		{"appendTimeout", c.AppendTimeout},
	} {
		if d.d < time.Millisecond || d.d > time.Hour {
			return errdefs.Invalid(d.key, "%v is not within 1ms and 1h", d.d)
		}
	}
	switch {
	case c.MaxElectionTimeout < c.MinElectionTimeout+time.Millisecond:
		return errdefs.Invalid("maxElectionTimeout", "%v does not exceed minElectionTimeout %v", c.MaxElectionTimeout, c.MinElectionTimeout)
	case 3*c.HeartBeatTimeInterval > c.MinElectionTimeout:
		return errdefs.Invalid("heartBeatTimeInterval", "%v is more than a third of minElectionTimeout %v: one lost heartbeat would be an election",
			c.HeartBeatTimeInterval, c.MinElectionTimeout)
	}
	return nil
}

func (c *Config) checkLimits() error {
	err := cmp.Or(
		errdefs.Within("maxLeadershipTransferWaitIndex", c.MaxLeadershipTransferWaitIndex, 1, 1<<30),
		errdefs.Within("maxBatchEntries", c.MaxBatchEntries, 1, 8192),
		errdefs.Within("maxPendingRequestsNum", c.MaxPendingRequestsNum, 8192, 1<<24),
		errdefs.Within("idempotenceWindow", c.IdempotenceWindow, 1, 1<<24),
		errdefs.Within("peerPushThrottlePoint", c.PeerPushThrottlePoint, 0, 1<<50),
		errdefs.Within("peerPushQuota", c.PeerPushQuota, 0, 1<<50),
	)
	if err != nil {
		return err
	}
	if n := c.MaxBatchSize; n < 1 || n > 64<<20 {
		return errdefs.Invalid("maxBatchSize", "%v is not within 1B and 64MiB", n)
	}
	if n, least := c.MaxReplySize, c.MaxBodySize+requestRoom; n < least || n > 1<<30 {
		return errdefs.Invalid("maxReplySize", "%v is not within %v, which maxBodySize needs, and 1GiB", n, least)
	}
	return nil
}

// maxMessage lets the largest request and the largest reply through.
func (c *Config) maxMessage() int {
	return int(max(c.MaxBatchSize+requestRoom, c.MaxReplySize, grpcx.DefaultMaxMessage))
}

// checkTLS checks that the files go together, and that the other members will take the certificate.
func (c *Config) checkTLS() error {
	own := ""
	if len(c.members) > 1 {
		own = c.members[raft.NodeID(c.SelfID)]
	}
	c.TLS = c.TLS.CalledAt(own)
	return c.TLS.Validate(own)
}
