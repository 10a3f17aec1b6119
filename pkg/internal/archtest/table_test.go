package archtest

// The module, and the words that a table entry may use besides names of packages.
const (
	module = "github.com/tandemlog/tandem"

	anything = "*"   // anything in the module that the compiler lets through
	anyPkg   = "pkg" // everything under pkg/ that is not for tests
	own      = "own" // every package of the same service
	gen      = "gen" // code generated from the protos
)

// testOnly packages may be imported by tests and by whoever has the right to anything.
func testOnly() []string {
	return []string{"pkg/testkit", "pkg/testkit/release", "pkg/testkit/rightstest", "pkg/vfs/memfs", "pkg/service/servicetest", "pkg/client/clienttest", "pkg/client/clienttest/configtest", "services/storage/internal/topics/topicstest", "pkg/internal/archtest", "services/internal/programtest"}
}

// table says for each package what it may import of this module. A short name is a package of the same service, for one
// under deploy/e2e one beside it, or else one under pkg/. errdefs is free for all, instrument for all that are not pure.
func table() map[string]string {
	return map[string]string{
		"pkg/watermark":                    "",
		"pkg/turn":                         "",
		"pkg/packedbatch":                  "gen rocketmq/record",
		"pkg/errdefs":                      "",
		"pkg/instrument":                   "",
		"pkg/network":                      "",
		"pkg/vfs":                          "",
		"pkg/vfs/memfs":                    "vfs",
		"pkg/durable":                      "vfs",
		"pkg/mappedfile":                   "vfs durable",
		"pkg/telemetry":                    "",
		"pkg/grpcx":                        "network grpcx/protosniff",
		"pkg/grpcx/authz":                  "grpcx rights identity nearest backoff gen",
		"pkg/grpcx/authz/follow":           "network grpcx grpcx/authz rights durable vfs backoff gen",
		"pkg/grpcx/protosniff":             "",
		"pkg/identity":                     "",
		"pkg/census":                       "",
		"pkg/nearest":                      "",
		"pkg/rocketmq":                     "",
		"pkg/rocketmq/fastjson":            "",
		"pkg/rocketmq/compression":         "",
		"pkg/rocketmq/record":              "rocketmq",
		"pkg/rocketmq/remoting":            "rocketmq/remoting/frame",
		"pkg/rocketmq/remoting/frame":      "rocketmq/fastjson",
		"pkg/rocketmq/shape":               "rocketmq rocketmq/fastjson mappedfile durable vfs",
		"pkg/backoff":                      "",
		"pkg/spawn":                        "",
		"pkg/service":                      "network vfs nearest telemetry service/ballast service/outlet",
		"pkg/service/outlet":               "",
		"pkg/service/ballast":              "",
		"pkg/service/checkargs":            "",
		"pkg/service/servicetest":          "service spawn telemetry testkit",
		"pkg/client":                       "network packedbatch turn client/roster client/internal/nodes client/internal/attempt client/internal/share client/internal/stream client/internal/watchdog grpcx gen backoff rocketmq rocketmq/record",
		"pkg/human":                        "client/config gen",
		"pkg/client/admin":                 "network nearest receipt rocketmq/compression rocketmq/record client client/admin/diagnosis client/config client/coordinator client/ledger client/internal/nodes human rocketmq grpcx backoff gen",
		"pkg/client/admin/diagnosis":       "human client client/config client/ledger backoff gen",
		"pkg/client/config":                "network rocketmq client/roster client/internal/nodes client/internal/attempt client/internal/watchdog grpcx gen backoff",
		"pkg/client/consumer":              "client client/config client/coordinator client/internal/nodes backoff",
		"pkg/client/ledger":                "client/internal/nodes client/internal/attempt client/internal/group client/internal/share client/internal/stream client/internal/watchdog grpcx gen backoff",
		"pkg/client/internal/group":        "client/internal/nodes client/internal/share grpcx gen",
		"pkg/client/internal/nodes":        "client/roster client/internal/share grpcx gen backoff",
		"pkg/client/roster":                "",
		"pkg/client/internal/share":        "grpcx turn",
		"pkg/client/internal/stream":       "client/internal/nodes client/internal/share client/internal/watchdog",
		"pkg/client/internal/attempt":      "client/internal/nodes grpcx",
		"pkg/client/internal/watchdog":     "client/internal/nodes",
		"pkg/client/coordinator":           "client/roster client client/config client/internal/nodes receipt backoff grpcx gen rocketmq rocketmq/record",
		"pkg/receipt":                      "rocketmq",
		"pkg/rights":                       "rocketmq",
		"pkg/client/clienttest":            "packedbatch client client/internal/fake grpcx gen rocketmq/record",
		"pkg/client/internal/fake":         "grpcx",
		"pkg/client/clienttest/configtest": "client/clienttest client/internal/fake grpcx gen",
		"services/internal/programtest":    "service/servicetest",
		"pkg/testkit":                      anything,
		"pkg/testkit/tcplink":              "backoff watermark",
		"pkg/testkit/release":              "service service/servicetest testkit",
		"pkg/testkit/rightstest":           "grpcx grpcx/authz rights testkit",
		"pkg/testkit/worker":               "",
		"pkg/internal/archtest":            "",

		"services/storage":                                  "own grpcx service",
		"services/storage/app":                              "own pkg gen services/internal/node",
		"services/storage/internal/commitlog":               "rocketmq/record mappedfile durable watermark vfs identity commitlog/checkpoint commitlog/recovery commitlog/truncation commitlog/overwrite",
		"services/storage/internal/commitlog/checkpoint":    "durable mappedfile vfs",
		"services/storage/internal/commitlog/truncation":    "mappedfile durable vfs",
		"services/storage/internal/commitlog/overwrite":     "rocketmq/record mappedfile durable vfs",
		"services/storage/internal/commitlog/recovery":      "rocketmq/record mappedfile vfs",
		"services/storage/internal/check":                   "rocketmq/record derived/queue watermark",
		"services/storage/internal/check/folder":            "rocketmq/record check commitlog commitlog/checkpoint commitlog/truncation commitlog/overwrite derived/queue derived/queue/queuefile derived/queue/summary derived derived/keyindex epoch mappedfile durable vfs",
		"services/storage/internal/dledger":                 "rocketmq/record rocketmq/shape derived/queue/queuefile derived/queue/unit mappedfile durable human vfs",
		"services/storage/internal/guard":                   "vfs",
		"services/storage/internal/damage":                  "check",
		"services/storage/internal/repair":                  "rocketmq/record commitlog/overwrite epoch check",
		"services/storage/internal/epoch":                   "durable vfs identity",
		"services/storage/internal/mastership":              "epoch vfs watermark controlstream lineagefile rangehash replication backoff",
		"services/storage/internal/configlink":              "epoch topics gen backoff durable vfs services/internal/tablenote",
		"services/storage/internal/controlstream":           "epoch watermark",
		"services/storage/internal/lineagefile":             "epoch durable vfs",
		"services/storage/internal/witness":                 "epoch durable vfs identity",
		"services/storage/internal/rangehash":               "epoch",
		"services/storage/internal/derived/queue":           "mappedfile durable watermark vfs derived/queue/queuefile derived/queue/summary derived/queue/unit",
		"services/storage/internal/derived/queue/queuefile": "mappedfile vfs",
		"services/storage/internal/derived/queue/summary":   "durable vfs",
		"services/storage/internal/derived/queue/unit":      "",
		"services/storage/internal/derived/keyindex":        "rocketmq/record derived durable vfs",
		"services/storage/internal/derived":                 "rocketmq/record watermark vfs derived/queue",
		"services/storage/internal/derived/waiting":         "rocketmq/record derived durable vfs rocketmq",
		"services/storage/internal/revive":                  "rocketmq/record store derived/queue derived/waiting receipt rocketmq backoff",
		"services/storage/internal/delivery":                "rocketmq/record store dedup derived derived/waiting durable mappedfile vfs rocketmq backoff watermark",
		"services/storage/internal/replication":             "replication/wire replication/link replication/acks watermark backoff",
		"services/storage/internal/replication/wire":        "",
		"services/storage/internal/replication/link":        "replication/wire watermark",
		"services/storage/internal/replication/acks":        "watermark",
		"services/storage/internal/store":                   "rocketmq/record watermark commitlog derived/queue derived/keyindex derived/waiting vfs rocketmq traffic dedup",
		"services/storage/internal/dedup":                   "rocketmq rocketmq/record derived derived/waiting packed vfs backoff",
		"services/storage/internal/traffic":                 "",
		"services/storage/internal/retention":               "backoff watermark",
		"services/storage/internal/rollback":                "rocketmq/record commitlog mappedfile vfs",
		"services/storage/internal/topics":                  "grpcx/authz rights topics/chunk watermark grpcx gen backoff dedup rocketmq",
		"services/storage/internal/topics/chunk":            "packed rocketmq",
		"services/storage/internal/topics/topicstest":       "topics/chunk packed grpcx gen rocketmq",
		"services/storage/internal/rpc":                     "turn packedbatch grpcx/authz rights own rocketmq rocketmq/record grpcx gen service/ballast watermark census vfs backoff identity services/internal/node",
		"services/configsync":                               "own grpcx service",
		"services/configsync/app":                           "own pkg gen services/internal/node services/internal/tablenote",
		"services/configsync/internal/table":                "table/entry table/ptree rocketmq rocketmq/fastjson",
		"services/configsync/internal/table/entry":          "rocketmq/fastjson packed rocketmq",
		"pkg/packed": "",
		"services/configsync/internal/table/ptree":       "",
		"services/configsync/internal/table/chunk":       "table table/entry rocketmq/fastjson packed",
		"services/configsync/internal/table/jsonfile":    "table table/entry rocketmq rocketmq/fastjson",
		"services/configsync/internal/registry":          "table table/entry table/chunk table/jsonfile registry/disk registry/journal durable vfs watermark",
		"services/configsync/internal/registry/disk":     "table table/entry rocketmq/fastjson rocketmq/shape table/chunk table/jsonfile registry/journal durable vfs",
		"services/configsync/internal/registry/journal":  "vfs",
		"services/configsync/internal/accounts":          "lineage grpcx grpcx/authz grpcx/authz/follow rights watermark backoff gen",
		"services/configsync/internal/lineage":           "durable vfs",
		"services/configsync/internal/deletion":          "registry storage table table/entry rocketmq",
		"services/configsync/internal/inflight":          "packed",
		"services/configsync/internal/coordinator":       "grpcx grpcx/authz rights deletion inflight lineage registry storage table table/entry receipt rocketmq rocketmq/record packed durable vfs watermark backoff gen",
		"services/configsync/internal/wire":              "lineage table table/entry gen",
		"services/configsync/internal/storage":           "lineage watermark grpcx gen",
		"services/configsync/internal/role":              "lineage storage syncer table table/entry watermark backoff grpcx services/internal/tablenote",
		"services/configsync/internal/role/epochfile":    "durable vfs",
		"services/configsync/internal/progress":          "table/entry",
		"services/configsync/internal/syncer":            "lineage progress table table/entry table/chunk wire grpcx gen backoff",
		"services/configsync/internal/upstream":          "progress remoting/follow storage syncer table table/entry",
		"services/configsync/internal/remoting/follow":   "progress rocketmq/remoting table table/entry table/jsonfile backoff",
		"services/configsync/internal/remoting/serve":    "rocketmq/remoting rocketmq/remoting/frame table table/entry table/jsonfile backoff",
		"services/configsync/internal/remoting/register": "rocketmq rocketmq/remoting rocketmq/remoting/frame table table/entry rocketmq/fastjson watermark backoff",
		"services/configsync/internal/rpc":               "grpcx/authz rights own nearest rocketmq rocketmq/fastjson grpcx gen watermark identity",
		"services/configsync/internal/rpc/offset":        "grpcx/authz rights deletion registry storage table table/entry rpc/paging gen rocketmq backoff",
		"services/configsync/internal/rpc/paging":        "",
		"services/ledger":                                "own grpcx service",
		"services/ledger/app":                            "own pkg gen",
		"services/ledger/internal/check":                 "consensus/raft entrylog/entry entrylog/meta entrylog/recovery mappedfile vfs",
		"services/ledger/internal/consensus":             "consensus/push consensus/raft",
		"services/ledger/internal/consensus/push":        "consensus/raft",
		"services/ledger/internal/consensus/raft":        "",
		"services/ledger/internal/consensus/simtest":     anything,
		"services/ledger/internal/entrylog":              "consensus consensus/push consensus/raft entrylog/entry entrylog/meta entrylog/recovery mappedfile durable vfs identity",
		"services/ledger/internal/entrylog/entry":        "consensus/raft",
		"services/ledger/internal/entrylog/meta":         "consensus/raft durable vfs",
		"services/ledger/internal/entrylog/recovery":     "consensus/raft entrylog/entry entrylog/meta mappedfile",
		"services/ledger/internal/node":                  "consensus consensus/push consensus/raft watermark",
		"services/ledger/internal/idempotency":           "consensus consensus/raft entrylog/entry node durable vfs watermark census",
		"services/ledger/internal/peer":                  "consensus/raft entrylog/entry refusal grpcx gen",
		"services/ledger/internal/refusal":               "",
		"services/ledger/internal/retention":             "consensus consensus/raft durable vfs",
		"services/ledger/internal/rpc":                   "grpcx/authz own watermark grpcx gen",
		"services/internal/tablenote":                    "gen",
		"services/internal/node":                         "network packedbatch turn client client/coordinator backoff grpcx rocketmq rocketmq/record gen",

		"services/proxy/internal/filter":         "",
		"services/proxy":                         "own grpcx service",
		"services/broker":                        "own grpcx service",
		"services/broker/app":                    "grpcx grpcx/authz service backoff durable nearest vfs",
		"services/proxy/app":                     "own pkg gen",
		"services/proxy/internal/access":         "rocketmq rocketmq/remoting/frame signature rights grpcx grpcx/authz",
		"services/proxy/internal/signature":      "rocketmq/remoting/frame",
		"services/proxy/internal/core":           "route filter client client/config client/coordinator backoff rocketmq access rights services/internal/node",
		"services/proxy/internal/classic":        "turn core route filter rocketmq rocketmq/record rocketmq/remoting rocketmq/remoting/frame client client/config client/coordinator backoff grpcx gen access rights grpcx/authz rocketmq/fastjson services/internal/node",
		"services/proxy/internal/grpcv2":         "core route rocketmq/compression rocketmq/record client client/config client/coordinator backoff grpcx rocketmq gen access rights grpcx/authz services/internal/node",
		"services/proxy/internal/route":          "network turn client/roster client client/config client/coordinator backoff grpcx rocketmq gen access services/internal/node",
		"services/tandemctl":                     "cli",
		"services/tandemctl/internal/cli":        "own pkg gen",
		"services/tandemctl/internal/backup":     "client client/config backoff durable vfs gen",
		"services/tandemctl/internal/playground": "grpcx/authz rights client/admin/diagnosis human client client/config client/ledger durable spawn vfs gen",
		"services/tandemctl/internal/aclimport":  "rights rocketmq rocketmq/remoting",
		"services/tandemctl/internal/contexts":   "client/admin nearest durable vfs",
		"services/tandemctl/internal/console":    "rights client client/admin client/admin/diagnosis client/config client/ledger human rocketmq backoff gen",
		"services/tandemctl/internal/bench":      "client client/ledger",
		"deploy/e2e/clients":                     "internal/must",
		"deploy/e2e/clients/run":                 "pkg gen clients cluster faults internal/harness internal/must",
		"deploy/e2e/demo":                        "pkg gen cluster faults internal/harness internal/must internal/wait",
		"deploy/e2e/bench":                       "pkg gen rocketmq cluster clients faults internal/must",
		"deploy/e2e/tortureproxy":                "pkg gen cluster clients faults internal/harness internal/must",
		"deploy/e2e/bench/load":                  "client client/ledger grpcx/authz testkit/worker",
		"deploy/e2e/interop":                     "pkg gen cluster faults rocketmq internal/harness internal/must internal/wait",
		"deploy/e2e/quotas":                      "pkg gen cluster internal/harness internal/must",
		"deploy/e2e/parity":                      "pkg gen clients cluster rocketmq internal/harness internal/must",
		"deploy/e2e/monitoring":                  "pkg gen cluster faults internal/harness internal/must internal/wait",
		"deploy/e2e/retention":                   "pkg gen cluster internal/harness internal/must",
		"deploy/e2e/rocketmq":                    "internal/must",
		"deploy/e2e/torture":                     "pkg gen rounds cluster faults waiting internal/harness internal/must internal/wait",
		"deploy/e2e/cluster":                     "pkg gen faults internal/wait",
		"deploy/e2e/internal/harness":            "pkg gen cluster internal/must",
		"deploy/e2e/internal/must":               "backoff",
		"deploy/e2e/internal/wait":               "backoff",
		"deploy/e2e/rounds":                      "backoff cluster internal/harness internal/must",
		"deploy/e2e/kubernetes":                  "pkg gen cluster clients internal/harness internal/must internal/wait",
		"deploy/e2e/kubernetes/pause":            "",
		"deploy/e2e/waiting":                     "client",
		"deploy/e2e/backup":                      "",
		"deploy/e2e/delivery":                    "pkg cluster waiting internal/harness internal/must",
		"deploy/e2e/tortureledger":               "pkg gen rounds cluster faults internal/harness internal/must internal/wait",
		"deploy/e2e/delays":                      "internal/must",
		"deploy/e2e/delays/pause":                "",
		"deploy/e2e/faults":                      "spawn testkit/tcplink",
		"deploy/e2e/sim":                         "pkg gen vfs/memfs sim/apps sim/judge sim/simnet sim/world",
		"deploy/e2e/sim/apps":                    "pkg gen sim/judge",
		"deploy/e2e/sim/judge":                   "",
		"deploy/e2e/sim/run":                     "sim sim/judge sim/world",
		"deploy/e2e/sim/simnet":                  "backoff",
		"deploy/e2e/sim/world":                   "pkg vfs/memfs sim/simnet",
	}
}

// pure packages decide and do nothing: of them, and of epoch the files that do not touch the disk, nothing may import
// impure() or another module than statelessModule.
func pure() []string {
	return []string{
		"pkg/rocketmq/record",
		"services/storage/internal/epoch",
		"services/storage/internal/replication/wire",
		"services/storage/internal/topics/chunk",
		"services/configsync/internal/table",
		"services/configsync/internal/table/entry",
		"pkg/rocketmq",
		"pkg/rocketmq/fastjson",
		"pkg/packed",
		"pkg/receipt",
		"services/configsync/internal/inflight",
		"services/configsync/internal/table/ptree",
		"services/configsync/internal/table/chunk",
		"services/configsync/internal/table/jsonfile",
		"pkg/rocketmq/remoting/frame",
		"services/ledger/internal/consensus",
		"services/ledger/internal/consensus/push",
		"services/ledger/internal/consensus/raft",
	}
}

// statelessModule only computes.
const statelessModule = "github.com/cespare/xxhash/v2"

// impure are packages of the standard library, with what is below them, and the exception.
func impure() (forbidden []string, except string) {
	return []string{"net", "os", "time", "sync", "context", "log/slog", "syscall"}, "net/netip"
}

// The top level of the repository, exactly. Ignored by git and .git itself do not count.
func topLevel() []string {
	return []string{
		"go.mod", "go.sum", "proto", "gen", "services", "pkg", "deploy", "buf.yaml", "buf.gen.yaml", "Makefile", "README.md",
		"LICENSE", ".ci", ".golangci.yml", ".editorconfig", ".gitignore", ".github",
	}
}

const (
	maxFile     = 500 // lines
	maxFunction = 60  // lines from func to the closing brace
)

func vagueNames() []string {
	return []string{"util", "utils", "common", "types", "helper", "helpers", "manager", "base", "misc"}
}
