package envconfig

import (
	"errors"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/client"
	"github.com/raftlease/raftlease/internal/network/secure"
	"github.com/raftlease/raftlease/internal/testkit/loopback"
	"github.com/raftlease/raftlease/lease"
)

// A command has the same variables as the running node, including its data directory.
func TestLoadClient_ReachesTheNodeOfTheSameVariables(t *testing.T) {
	secretFile := writeFile(t, filepath.Join(t.TempDir(), "secret"), secure.New())
	loader := loaderWithEnv("DIR="+t.TempDir(), "LISTEN="+loopback.Addr(t), "CLUSTER=alone", "SECRET_FILE="+secretFile)
	defaults := raftlease.Config{Logger: slog.New(slog.DiscardHandler)}
	nodeConfig, nodeErr := loader.Load(defaults)
	clientConfig, err := loader.LoadClient(defaults)
	if err := errors.Join(nodeErr, err); err != nil {
		t.Fatal(err)
	}
	node, err := raftlease.Open(nodeConfig)
	if err != nil {
		t.Fatal(err)
	}
	defer node.Close()
	c, err := client.Open(clientConfig)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := node.Acquire(t.Context(), "import", "replica", time.Hour); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Acquire(t.Context(), "import", "command", time.Hour); !errors.Is(err, lease.ErrHeld) {
		t.Errorf("got %v, want ErrHeld", err)
	}
}

func TestLoadClient_ChoosesTheAddresses(t *testing.T) {
	founders := raftlease.Config{Cluster: raftlease.Founders("a:1", "b:2")}
	for _, c := range []struct {
		defaults  raftlease.Config
		env, want string
	}{
		{env: "CLUSTER=alone", want: "127.0.0.1:7400"},
		{defaults: founders, want: "a:1 b:2"},
		{defaults: founders, env: "CLUSTER=alone LISTEN=10.0.0.7:7500", want: "10.0.0.7:7500"},
		{defaults: raftlease.Config{Listen: ":7500", Cluster: raftlease.Alone()}, want: "127.0.0.1:7500"},
		{env: "CLUSTER=founders:a:1,b:2 LISTEN=:1 ADDR=another-cluster:7400", want: "a:1 b:2"},
		{env: "CLUSTER=kube:orders LISTEN=0.0.0.0:7500", want: "127.0.0.1:7500"},
		{env: "CLUSTER=kube:orders LISTEN=:7400 ADDR=orders-leases:7400", want: "orders-leases:7400"},
		{defaults: founders, env: "CLUSTER=postgres://app@db/app#orders LISTEN=[::]:7500 LOG_STORE=boltdb", want: "127.0.0.1:7500"},
		{env: "CLUSTER=alone LISTEN=:7500 ADDR=a:1,b:2", want: "a:1 b:2"},
		{env: "CLUSTER=alone LISTEN=127.0.0.1:7500 ADDR=127.0.0.1:7400", want: "127.0.0.1:7500"},
	} {
		cfg, err := loaderWithEnv(strings.Fields(c.env + " INSECURE=true")...).LoadClient(c.defaults)
		if err != nil || !slices.Equal(cfg.Addrs, strings.Fields(c.want)) {
			t.Errorf("%s: got %q, %v; want %s", c.env, cfg.Addrs, err, c.want)
		}
	}
}

func TestLoadClient_NamesTheVariableAtFault(t *testing.T) {
	for env, want := range map[string]string{
		"CLUSTER=founders:a:1,b:2":           "RAFTLEASE_SECRET",
		"CLUSTER=founders:a INSECURE=true":   "RAFTLEASE_CLUSTER",
		"CLUSTER=orders":                     "RAFTLEASE_CLUSTER",
		"":                                   "RAFTLEASE_CLUSTER",
		"ADDR=127.0.0.1:7400":                "RAFTLEASE_CLUSTER",
		"CLUSTER=kube:orders ADDR=localhost": "RAFTLEASE_ADDR",
		"CLUSTER=kube:orders ADDR=postgres://app:hunter2@db/app": "RAFTLEASE_ADDR",
		"CLUSTER=alone LISTEN=127.0.0.1:0":                       "RAFTLEASE_LISTEN",
		"STORE=postgres://app:hunter2@db/app":                    "RAFTLEASE_STORE",
		"CLUSTER=alone TLS_CERT=node.pem":                        "RAFTLEASE_TLS_NAME",
		"SECRET_FILE=" + t.TempDir() + "/other":                  "RAFTLEASE_SECRET_FILE",
	} {
		_, err := loaderWithEnv(strings.Fields(env)...).LoadClient(raftlease.Config{})
		if !errors.Is(err, lease.ErrInvalid) || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: got %v, want ErrInvalid with %s and no password", env, err, want)
		}
	}
}
