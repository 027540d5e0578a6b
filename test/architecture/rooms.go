package architecture

// module is the import path that all rooms are below.
const module = "github.com/raftlease/raftlease"

// Room is a package of the module, or a tree of packages, with what it may
// import besides the standard library and itself.
type Room struct {
	// Path is relative to the module; "." is the root package.
	Path string
	// Tree says that the packages below Path are the same room.
	Tree bool
	// Top says that no other room may import this one.
	Top bool

	// May lists what may be imported: paths of rooms, import paths of other
	// modules' packages (with all below), anyRoom or anyModule.
	May []string
	// NotStd lists packages of the standard library that may not be imported,
	// with all below.
	NotStd []string
	// Never lists import paths that may not be reached over any number of
	// imports, with all below.
	Never []string
}

const (
	anyRoom   = "any room" // except those that are Top
	anyModule = "any module"
)

// Other modules, by the name that the table uses.
const (
	bbolt    = "go.etcd.io/bbolt"
	btree    = "github.com/google/btree"
	connect  = "connectrpc.com/connect"
	cron     = "github.com/robfig/cron/v3"
	hclog    = "github.com/hashicorp/go-hclog"
	msgpack  = "github.com/hashicorp/go-msgpack/v2"
	protobuf = "google.golang.org/protobuf"
	raft     = "github.com/hashicorp/raft"
	raftBolt = "github.com/hashicorp/raft-boltdb/v2"
	unix     = "golang.org/x/sys/unix"
)

// generated is the room of the protobuf code.
const generated = "transport/rpc/raftleasev1"

var (
	// heavy is what a service must not get by embedding a node or a client:
	// command lines, drivers, exporters and everything for tests.
	heavy = []string{
		"github.com/spf13", "github.com/prometheus", "modernc.org", "github.com/mattn/go-sqlite3",
		"github.com/jackc", "github.com/lib/pq", "github.com/microsoft/go-mssqldb", "github.com/denisenkom",
		"github.com/go-sql-driver",
		"pgregory.net/rapid", "go.uber.org/goleak", "github.com/anishathalye/porcupine", "github.com/stretchr",
		"testing", "net/http/httptest",
	}
	// consensus is what a process that is no member must not get.
	consensus = []string{raft, bbolt}

	light = append(heavy[:len(heavy):len(heavy)], consensus...)
)

// upstream lists imports of other modules that are known and do no harm: no
// chain is followed over them.
var upstream = map[[2]string]string{
	{raft, "testing"}: "raft keeps its test cluster in a file that is not a test file",
}

// Rooms is the table of docs/DESIGN.md. Imports go downward in it.
var Rooms = []Room{
	{Path: "cmd/raftlease", Tree: true, Top: true, May: []string{anyRoom, anyModule}},
	{Path: "test/cluster", Tree: true, Top: true, May: []string{anyRoom, anyModule}},
	{Path: "test/hostile", Top: true, May: []string{anyRoom, anyModule}},
	{Path: "test/node", Top: true},
	{Path: "test/auth", Top: true},
	{Path: "test/membership", Top: true},
	{Path: "test/platform", Top: true},
	{Path: "test/nodetest", May: []string{
		".", "client", "cluster", "cluster/clustertest", "lease", "internal/clock", "internal/host", "internal/testhook", "transport/memnet",
		"test/bubble", "test/loopback", hclog, "go.uber.org/goleak",
	}},
	{Path: "test/busy", Top: true},
	{Path: "test/kubernetes", Tree: true, Top: true, May: []string{anyRoom, anyModule}},
	{Path: "test/compat", Top: true, May: []string{anyRoom, anyModule}},
	{Path: "examples", Tree: true, Top: true, May: []string{anyRoom, anyModule}},
	{Path: "test/golden"},
	{Path: "test/jobmodel", May: []string{"internal/jobrecord", "internal/slotmark", "jobs", "lease"}},
	{Path: "integration/prometheus", May: []string{"cluster", "jobs", "lease", "github.com/prometheus"}},
	{Path: "test/architecture", Top: true},
	{Path: "bench", Top: true},
	{Path: "test/bubble"},
	{Path: "test/loopback"},
	{Path: "test/servers", May: []string{"test/loopback"}},
	{Path: "spec", Tree: true, Top: true},

	{Path: "envconfig", Never: heavy, May: []string{".", "internal/nodeconfig", "transport/secure", "lease"}},
	{Path: "internal/nodeconfig", Never: heavy, May: []string{".", "internal/input", "kube", "transport/secure", "lease"}},

	// The core knows no protobuf: internal/service and internal/wire translate.
	{Path: ".", Never: append([]string{raftBolt, cron}, heavy...), May: []string{
		"internal/access", "internal/backup", "internal/deprecated", "internal/dispatch", "internal/granter", "internal/history", "internal/host", "internal/lag",
		"internal/legacy", "internal/logqueue", "internal/membership", "internal/monitor", "internal/raftstore", "internal/renewal", "internal/replica", "internal/service", "internal/state",
		"internal/testhook", "internal/watch", "internal/web", "transport", "transport/rpc", "transport/secure", "cluster", "lease", raft, hclog,
	}},
	{Path: "boltstore", Never: heavy, May: []string{".", "internal/raftstore", raftBolt, bbolt}},
	{Path: "internal/legacy", Never: heavy, May: []string{"internal/raftstore", "internal/state", raft, msgpack}},
	{Path: "internal/backup", Never: heavy, May: []string{"internal/membership", "internal/raftstore", "internal/replica", "internal/state", raft}},
	{Path: "internal/web", Never: light, May: []string{"internal/history", "internal/jobrecord", "cluster"}},
	{Path: "internal/testhook", Never: heavy, May: []string{
		"internal/dispatch", "internal/membership", "internal/monitor", "internal/raftstore", "internal/replica", "internal/service", "internal/state",
	}},
	{Path: "internal/monitor", Never: heavy, May: []string{
		"internal/clock", "internal/dispatch", "internal/granter", "internal/history", "internal/jobrecord", "internal/lag", "internal/membership",
		"internal/metric", "internal/raftstore", "internal/replica", "internal/state", "cluster", "lease",
	}},
	{Path: "internal/dispatch", Never: heavy, May: []string{"internal/async", "internal/clock", "internal/granter", "internal/renewal", "internal/replica", "lease"}},
	{Path: "internal/watch", Never: light, May: []string{"internal/granter", "internal/history", "internal/state", "lease"}},
	{Path: "internal/history", Never: light, May: []string{"internal/state", "lease"}},
	{Path: "internal/logqueue", Never: light, May: []string{hclog}},
	{Path: "internal/access", Never: light, May: []string{
		"internal/async", "internal/granter", "internal/input", "transport/rpc", "transport/secure", "cluster", "lease", hclog,
	}},
	{Path: "internal/metric", Never: light},
	{Path: "internal/input", Never: light},
	{Path: "internal/deprecated", Never: light, May: []string{"cluster", "lease"}},
	{Path: "internal/service", Never: heavy, May: []string{
		"internal/access", "internal/async", "internal/deprecated", "internal/dispatch", "internal/granter", "internal/membership", "internal/replica", "internal/state",
		"internal/protofield", "internal/wire", "transport", "transport/link", "transport/rpc", generated,
		"cluster", "lease", connect, protobuf,
	}},
	{Path: "internal/votes"},
	{Path: "internal/membership", Never: heavy, May: []string{"internal/clock", "internal/lag", "internal/granter", "internal/raftstore", "internal/replica", "internal/votes", "transport/secure", "cluster", "lease", hclog}},
	{Path: "internal/replica", Never: heavy, May: []string{
		"internal/async", "internal/clock", "internal/failover", "internal/granter", "internal/lag", "internal/raftstore", "internal/state", "lease", raft, hclog,
	}},
	{Path: "internal/failover", Never: light, May: []string{"internal/clock", "internal/lag", hclog}},
	{Path: "jobs", Never: light, May: []string{"internal/jobrecord", "internal/slotmark", "lease", cron}},
	{Path: "internal/jobrecord", Never: light, May: []string{"lease"}},
	{Path: "client", Tree: true, Never: light, May: []string{
		"internal/async", "internal/deprecated", "internal/dnscache", "internal/input", "internal/renewal", "internal/wire", "internal/clock",
		"transport/rpc", "transport/secure", generated, "cluster", "lease", connect, protobuf,
	}},
	{Path: "sqlstore", Tree: true, Never: light, May: []string{"cluster", "lease", "internal/clock"}},
	{Path: "memstore", Never: light, May: []string{"lease", "internal/clock"}},
	{Path: "fence", Tree: true, Never: light, May: []string{"internal/fsync", "lease"}},
	{Path: "bench/load", Never: light, May: []string{"lease"}},
	{Path: "cluster", Never: light, May: []string{"internal/input"}},
	{Path: "kube", Never: light, May: []string{"cluster"}},
	{Path: "kube/internal/apitest"},

	{Path: "internal/granter", Never: light, May: []string{"internal/async", "internal/state", "internal/clock", "internal/metric", "lease", hclog}},
	{Path: "internal/host", Never: heavy, May: []string{"internal/clock", "internal/raftstore", "transport"}},
	{Path: "internal/raftstore", Never: heavy, May: []string{"internal/clock", "internal/fsync", "internal/metric", raft, bbolt, hclog, msgpack, unix}},
	{Path: "internal/admission"},
	{Path: "internal/admission/httplimit", Never: light, May: []string{"internal/admission", generated, connect, protobuf}},
	{Path: "internal/lag", May: []string{"internal/clock"}},
	{Path: "internal/async"},
	{Path: "internal/dnscache"},
	{Path: "internal/fsync"},
	{Path: "internal/protofield", May: []string{protobuf}},
	{Path: "internal/renewal", May: []string{"internal/async"}},
	{Path: "internal/slotmark"},
	{Path: "internal/wire", Never: light, May: []string{"lease", generated, connect, protobuf}},

	{Path: "transport", Never: heavy, May: []string{
		"internal/async", "internal/admission", "transport/link", "transport/rpc", "transport/secure", generated, raft, msgpack, hclog, connect, protobuf,
	}},
	{Path: "transport/link", Never: light, May: []string{"internal/async", "internal/admission"}},
	{Path: "transport/secure", Never: light, May: []string{"internal/input"}},
	{Path: "transport/memnet", Never: heavy, May: []string{"transport"}},
	{Path: "transport/rpc", Never: light, May: []string{"internal/async", "internal/input", "internal/admission", "internal/admission/httplimit",
		"internal/protofield", "internal/renewal", "transport/link", "transport/secure", generated, connect, protobuf, hclog}},
	{Path: generated, Tree: true, Never: light, May: []string{connect, protobuf}},

	// The pure machine: what it does follows from the log alone. Its own test
	// also looks at what it uses of the packages that it imports.
	{Path: "internal/state", Never: append([]string{hclog, module + "/internal/clock"}, light...), NotStd: []string{
		"context", "crypto/rand", "log", "maps", "math/rand", "net", "os", "reflect", "runtime", "syscall", "unique", "unsafe",
	}, May: []string{btree}},

	{Path: "lease/leasetest", May: []string{"lease"}},
	{Path: "cluster/clustertest", May: []string{"cluster"}},
	{Path: "lease", Never: light, May: []string{"internal/async", "internal/clock", "internal/renewal", "internal/slotmark"}},
	{Path: "internal/clock", Never: light, May: []string{unix}},
}
