package commands

import (
	"cmp"
	"slices"

	"github.com/spf13/cobra"
)

// tasks are the headings of "raftlease --help", in their order, each with its commands. The help lists any other
// command last, under "Additional Commands".
var tasks = []struct {
	heading  string
	commands []string
}{
	{"Try it", []string{"demo"}},
	{"Run programs and jobs", []string{"run", "jobs"}},
	{"See who holds a lease", []string{"ls", "get", "why", "history", "waiters", "watch", "top"}},
	{"Hold a lease from a script", []string{"acquire", "renew", "release", "put", "handover"}},
	{"Operate a cluster", []string{"node", "status", "cluster", "secret", "auth"}},
	{"Set up, back up and measure a store", []string{"sql", "snapshot", "bench"}},
}

// groupByTask sets the GroupID of each command to the heading of its task, and sorts the commands in the order of the tasks.
func groupByTask(all []*cobra.Command) []*cobra.Command {
	position := map[*cobra.Command]int{}
	for i, task := range tasks {
		for _, cmd := range all {
			if slices.Contains(task.commands, cmd.Name()) {
				cmd.GroupID, position[cmd] = task.heading, i
			}
		}
	}
	slices.SortStableFunc(all, func(a, b *cobra.Command) int { return cmp.Compare(position[a], position[b]) })
	return all
}
