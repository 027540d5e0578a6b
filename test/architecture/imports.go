package architecture

// module is the import path of the root package.
const module = "github.com/raftlease/raftlease"

// ImportRule lists what a package may import besides the standard library. A path outside this module
// also covers the packages below it.
type ImportRule struct {
	// Path is relative to the module; "." is the root package.
	Path string
	// Recursive applies the rule to the packages below Path too. They may import each other.
	Recursive bool
	// NotImportable forbids all other packages to import this one.
	NotImportable bool

	// Allowed lists the paths of other rules, import paths in other modules, anyPackage or anyModule.
	Allowed []string
	// ForbiddenStd lists packages of the standard library that must not be imported directly.
	ForbiddenStd []string
	// Forbidden lists packages that must not be imported, directly or indirectly.
	Forbidden []string
}

const (
	anyPackage = "any package" // of this module, unless it is NotImportable
	anyModule  = "any module"
)

// The import paths of other modules, under the short names that ImportRules uses.
const (
	bbolt    = "go.etcd.io/bbolt"
	btree    = "github.com/google/btree"
	connect  = "connectrpc.com/connect"
	cron     = "github.com/netresearch/go-cron"
	hclog    = "github.com/hashicorp/go-hclog"
	msgpack  = "github.com/hashicorp/go-msgpack/v2"
	protobuf = "google.golang.org/protobuf"
	raft     = "github.com/hashicorp/raft"
	raftBolt = "github.com/hashicorp/raft-boltdb/v2"
	unix     = "golang.org/x/sys/unix"
)

// generatedPackage is the package of the generated protobuf code.
const generatedPackage = "transport/rpc/raftleasev1"

var (
	// heavyDeps lists what a service must not compile when it embeds a node or a client:
	// CLI libraries, SQL drivers, metric exporters and test libraries.
	heavyDeps = []string{
		"github.com/spf13", "github.com/prometheus", "modernc.org", "github.com/mattn/go-sqlite3",
		"github.com/jackc", "github.com/lib/pq", "github.com/microsoft/go-mssqldb", "github.com/denisenkom",
		"github.com/go-sql-driver",
		"pgregory.net/rapid", "go.uber.org/goleak", "github.com/anishathalye/porcupine", "github.com/stretchr",
		"testing", "net/http/httptest",
	}
	// consensusDeps lists what only a cluster member may compile.
	consensusDeps = []string{raft, bbolt}

	heavyOrConsensusDeps = append(heavyDeps[:len(heavyDeps):len(heavyDeps)], consensusDeps...)
)

// ignoredImports lists harmless imports within other modules, with the reason. The check
// does not follow them.
var ignoredImports = map[[2]string]string{
	{raft, "testing"}: "raft keeps its test cluster in a file that is not a test file",
}

// ImportRules lists what each package may import. It is the precise version of the package map in docs/DESIGN.md.
var ImportRules = []ImportRule{
	{Path: "cmd/raftlease", Recursive: true, NotImportable: true, Allowed: []string{anyPackage, anyModule}},
	{Path: "test/cluster", Recursive: true, NotImportable: true, Allowed: []string{anyPackage, anyModule}},
	{Path: "test/hostile", NotImportable: true, Allowed: []string{anyPackage, anyModule}},
	{Path: "test/node", NotImportable: true},
	{Path: "test/auth", NotImportable: true},
	{Path: "test/membership", NotImportable: true},
	{Path: "test/platform", NotImportable: true},
	{Path: "test/nodetest", Allowed: []string{
		".", "client", "cluster", "cluster/clustertest", "lease", "internal/clock", "internal/host", "internal/testhook", "transport/memnet",
		"test/bubble", "test/loopback", hclog, "go.uber.org/goleak",
	}},
	{Path: "test/busy", NotImportable: true},
	{Path: "test/kubernetes", Recursive: true, NotImportable: true, Allowed: []string{anyPackage, anyModule}},
	{Path: "test/compat", NotImportable: true, Allowed: []string{anyPackage, anyModule}},
	{Path: "examples", Recursive: true, NotImportable: true, Allowed: []string{anyPackage, anyModule}},
	{Path: "test/golden"},
	{Path: "test/jobmodel", Allowed: []string{"internal/jobrecord", "internal/slotmark", "jobs", "lease"}},
	{Path: "integration/prometheus", Allowed: []string{"cluster", "jobs", "lease", "github.com/prometheus"}},
	{Path: "test/architecture", NotImportable: true},
	{Path: "bench", NotImportable: true},
	{Path: "test/bubble"},
	{Path: "test/loopback"},
	{Path: "test/servers", Allowed: []string{"test/loopback"}},
	{Path: "spec", Recursive: true, NotImportable: true},

	{Path: "envconfig", Forbidden: heavyDeps, Allowed: []string{".", "internal/nodeconfig", "transport/secure", "lease"}},
	{Path: "internal/nodeconfig", Forbidden: heavyDeps, Allowed: []string{".", "internal/input", "kube", "transport/secure", "lease"}},

	// The core does not import protobuf: internal/service and internal/wire translate.
	{Path: ".", Forbidden: append([]string{raftBolt, cron}, heavyDeps...), Allowed: []string{
		"internal/access", "internal/backup", "internal/deprecated", "internal/dispatch", "internal/granter", "internal/history", "internal/host", "internal/lag",
		"internal/legacy", "internal/logqueue", "internal/membership", "internal/monitor", "internal/raftstore", "internal/renewal", "internal/replica", "internal/service", "internal/state",
		"internal/testhook", "internal/watch", "internal/web", "transport", "transport/rpc", "transport/secure", "cluster", "lease", raft, hclog,
	}},
	{Path: "boltstore", Forbidden: heavyDeps, Allowed: []string{".", "internal/raftstore", raftBolt, bbolt}},
	{Path: "internal/legacy", Forbidden: heavyDeps, Allowed: []string{"internal/raftstore", "internal/state", raft, msgpack}},
	{Path: "internal/backup", Forbidden: heavyDeps, Allowed: []string{"internal/membership", "internal/raftstore", "internal/replica", "internal/state", raft}},
	{Path: "internal/web", Forbidden: heavyOrConsensusDeps, Allowed: []string{"internal/history", "internal/jobrecord", "cluster"}},
	{Path: "internal/testhook", Forbidden: heavyDeps, Allowed: []string{
		"internal/dispatch", "internal/membership", "internal/monitor", "internal/raftstore", "internal/replica", "internal/service", "internal/state",
	}},
	{Path: "internal/monitor", Forbidden: heavyDeps, Allowed: []string{
		"internal/clock", "internal/dispatch", "internal/granter", "internal/history", "internal/jobrecord", "internal/lag", "internal/membership",
		"internal/metric", "internal/raftstore", "internal/replica", "internal/state", "cluster", "lease",
	}},
	{Path: "internal/dispatch", Forbidden: heavyDeps, Allowed: []string{"internal/async", "internal/clock", "internal/granter", "internal/renewal", "internal/replica", "lease"}},
	{Path: "internal/watch", Forbidden: heavyOrConsensusDeps, Allowed: []string{"internal/granter", "internal/history", "internal/state", "lease"}},
	{Path: "internal/history", Forbidden: heavyOrConsensusDeps, Allowed: []string{"internal/state", "lease"}},
	{Path: "internal/logqueue", Forbidden: heavyOrConsensusDeps, Allowed: []string{hclog}},
	{Path: "internal/access", Forbidden: heavyOrConsensusDeps, Allowed: []string{
		"internal/async", "internal/granter", "internal/input", "transport/rpc", "transport/secure", "cluster", "lease", hclog,
	}},
	{Path: "internal/metric", Forbidden: heavyOrConsensusDeps},
	{Path: "internal/input", Forbidden: heavyOrConsensusDeps},
	{Path: "internal/deprecated", Forbidden: heavyOrConsensusDeps, Allowed: []string{"cluster", "lease"}},
	{Path: "internal/service", Forbidden: heavyDeps, Allowed: []string{
		"internal/access", "internal/async", "internal/deprecated", "internal/dispatch", "internal/granter", "internal/membership", "internal/replica", "internal/state",
		"internal/protofield", "internal/wire", "transport", "transport/link", "transport/rpc", generatedPackage,
		"cluster", "lease", connect, protobuf,
	}},
	{Path: "internal/votes"},
	{Path: "internal/membership", Forbidden: heavyDeps, Allowed: []string{"internal/clock", "internal/lag", "internal/granter", "internal/raftstore", "internal/replica", "internal/votes", "transport/secure", "cluster", "lease", hclog}},
	{Path: "internal/replica", Forbidden: heavyDeps, Allowed: []string{
		"internal/async", "internal/clock", "internal/failover", "internal/granter", "internal/lag", "internal/raftshim", "internal/raftstore", "internal/state", "lease", raft, hclog,
	}},
	{Path: "internal/raftshim", Forbidden: heavyDeps, Allowed: []string{"internal/clock", "internal/failover", "internal/lag", "internal/raftstore", raft, hclog}},
	{Path: "internal/failover", Forbidden: heavyOrConsensusDeps, Allowed: []string{"internal/clock", "internal/lag", hclog}},
	{Path: "jobs", Forbidden: heavyOrConsensusDeps, Allowed: []string{"internal/input", "internal/jobrecord", "internal/slotmark", "lease", cron}},
	{Path: "internal/jobrecord", Forbidden: heavyOrConsensusDeps, Allowed: []string{"lease"}},
	{Path: "client", Recursive: true, Forbidden: heavyOrConsensusDeps, Allowed: []string{
		"internal/async", "internal/deprecated", "internal/dnscache", "internal/input", "internal/renewal", "internal/wire", "internal/clock",
		"transport/rpc", "transport/secure", generatedPackage, "cluster", "lease", connect, protobuf,
	}},
	{Path: "sqlstore", Recursive: true, Forbidden: heavyOrConsensusDeps, Allowed: []string{"cluster", "lease", "internal/clock"}},
	{Path: "memstore", Forbidden: heavyOrConsensusDeps, Allowed: []string{"lease", "internal/clock"}},
	{Path: "fence", Recursive: true, Forbidden: heavyOrConsensusDeps, Allowed: []string{"internal/fsync", "lease"}},
	{Path: "bench/load", Forbidden: heavyOrConsensusDeps, Allowed: []string{"lease"}},
	{Path: "cluster", Forbidden: heavyOrConsensusDeps, Allowed: []string{"internal/input"}},
	{Path: "kube", Forbidden: heavyOrConsensusDeps, Allowed: []string{"cluster"}},
	{Path: "kube/internal/apitest"},

	{Path: "internal/granter", Forbidden: heavyOrConsensusDeps, Allowed: []string{"internal/async", "internal/state", "internal/clock", "internal/metric", "lease", hclog}},
	{Path: "internal/host", Forbidden: heavyDeps, Allowed: []string{"internal/clock", "internal/raftstore", "transport"}},
	{Path: "internal/raftstore", Forbidden: heavyDeps, Allowed: []string{"internal/clock", "internal/fsync", "internal/metric", raft, bbolt, hclog, msgpack, unix}},
	{Path: "internal/admission"},
	{Path: "internal/admission/httplimit", Forbidden: heavyOrConsensusDeps, Allowed: []string{"internal/admission", generatedPackage, connect, protobuf}},
	{Path: "internal/lag", Allowed: []string{"internal/clock"}},
	{Path: "internal/async"},
	{Path: "internal/dnscache"},
	{Path: "internal/fsync"},
	{Path: "internal/protofield", Allowed: []string{protobuf}},
	{Path: "internal/renewal", Allowed: []string{"internal/async"}},
	{Path: "internal/slotmark"},
	{Path: "internal/wire", Forbidden: heavyOrConsensusDeps, Allowed: []string{"lease", generatedPackage, connect, protobuf}},

	{Path: "transport", Forbidden: heavyDeps, Allowed: []string{
		"internal/async", "internal/admission", "transport/link", "transport/rpc", "transport/secure", generatedPackage, raft, msgpack, hclog, connect, protobuf,
	}},
	{Path: "transport/link", Forbidden: heavyOrConsensusDeps, Allowed: []string{"internal/async", "internal/admission"}},
	{Path: "transport/secure", Forbidden: heavyOrConsensusDeps, Allowed: []string{"internal/input"}},
	{Path: "transport/memnet", Forbidden: heavyDeps, Allowed: []string{"transport"}},
	{Path: "transport/rpc", Forbidden: heavyOrConsensusDeps, Allowed: []string{"internal/async", "internal/input", "internal/admission", "internal/admission/httplimit",
		"internal/protofield", "internal/renewal", "transport/link", "transport/secure", generatedPackage, connect, protobuf, hclog}},
	{Path: generatedPackage, Recursive: true, Forbidden: heavyOrConsensusDeps, Allowed: []string{connect, protobuf}},

	// The state machine must depend on the log alone. Its own tests also check which
	// functions of the imported packages it calls.
	{Path: "internal/state", Forbidden: append([]string{hclog, module + "/internal/clock"}, heavyOrConsensusDeps...), ForbiddenStd: []string{
		"context", "crypto/rand", "log", "maps", "math/rand", "net", "os", "reflect", "runtime", "syscall", "unique", "unsafe",
	}, Allowed: []string{btree}},

	{Path: "lease/leasetest", Allowed: []string{"lease"}},
	{Path: "cluster/clustertest", Allowed: []string{"cluster"}},
	{Path: "lease", Forbidden: heavyOrConsensusDeps, Allowed: []string{"internal/async", "internal/clock", "internal/renewal", "internal/slotmark"}},
	{Path: "internal/clock", Forbidden: heavyOrConsensusDeps, Allowed: []string{unix}},
}
