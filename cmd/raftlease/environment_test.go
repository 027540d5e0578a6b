package main

import (
	"maps"
	"slices"
	"testing"

	"github.com/spf13/pflag"

	"github.com/raftlease/raftlease"
	"github.com/raftlease/raftlease/envconfig"
)

// A variable that is added to the command alone would be ignored by services without a word.
func TestNode_SharesItsVariablesWithEnvconfig(t *testing.T) {
	root := (&cli{}).root()
	node, _, err := root.Find([]string{"node"})
	if err != nil {
		t.Fatal(err)
	}
	unread := map[string]bool{}
	collect := func(f *pflag.Flag) {
		for _, name := range f.Annotations[annotated] {
			unread[name] = true
		}
	}
	node.LocalFlags().VisitAll(collect)
	credentials := pflag.NewFlagSet("", pflag.ContinueOnError)
	new(proof).flags(credentials)
	credentials.VisitAll(collect)

	loader := envconfig.Loader{LookupEnv: func(name string) (string, bool) {
		delete(unread, name)
		return "", false
	}}
	if _, err := loader.Load(raftlease.Config{Dir: "data", Cluster: raftlease.Alone()}); err != nil {
		t.Fatal(err)
	}
	got, want := slices.Sorted(maps.Keys(unread)), []string{"RAFTLEASE_HTTP", "RAFTLEASE_LOG_LEVEL", "RAFTLEASE_PPROF"}
	if !slices.Equal(got, want) {
		t.Errorf("only the command reads %v, want %v", got, want)
	}
}
