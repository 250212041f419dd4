// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
)

// commandEntry is a command directly below `volley`. group is its section of the help.
type commandEntry struct {
	name, group string
	create      func(*app) *cobra.Command
}

func listCommands() []commandEntry {
	return []commandEntry{
		{"init", "everyday", newInitCommand},
		{"run", "everyday", newRunCommand},
		{"sweep", "everyday", newSweepCommand},
		{"map", "everyday", newMapCommand},
		{"submit", "everyday", newSubmitCommand},
		{"ls", "everyday", newLsCommand},
		{"show", "everyday", newShowCommand},
		{"logs", "everyday", newLogsCommand},
		{"why", "everyday", newWhyCommand},
		{"results", "everyday", newResultsCommand},
		{"get", "everyday", newGetCommand},
		{"cancel", "everyday", newCancelCommand},
		{"console", "everyday", newConsoleCommand},
		{"events", "job", newEventsCommand},
		{"event", "job", newEventCommand},
		{"wait", "job", newWaitCommand},
		{"attach", "job", newAttachCommand},
		{"recall", "job", newRecallCommand},
		{"rerun", "job", newRerunCommand},
		{"hold", "job", newHoldCommand},
		{"release", "job", newReleaseCommand},
		{"update", "job", newUpdateCommand},
		{"mark", "job", newMarkCommand},
		{"rm", "job", newRmCommand},
		{"pin", "job", newPinCommand},
		{"unpin", "job", newUnpinCommand},
		{"du", "job", newDuCommand},
		{"compare", "job", newCompareCommand},
		{"shell", "job", newShellCommand},
		{"checkpoint", "job", newCheckpointCommand},
		{"table", "job", newTableCommand},
		{"definition", "job", newDefinitionCommand},
		{"schedule", "job", newScheduleCommand},
		{"schema", "job", newSchemaCommand},
		{"notify", "job", newNotifyCommand},
		{"slurm", "job", newSlurmCommand},
		{"nodes", "machine", newNodesCommand},
		{"top", "machine", newTopCommand},
		{"node", "machine", newNodeCommand},
		{"gpu", "machine", newGPUCommand},
		{"pool", "machine", newPoolCommand},
		{"ec2", "machine", newEC2Command},
		{"image", "machine", newImageCommand},
		{"queue", "sharing", newQueueCommand},
		{"share", "sharing", newShareCommand},
		{"quota", "sharing", newQuotaCommand},
		{"usage", "sharing", newUsageCommand},
		{"cluster", "sharing", newClusterCommand},
		{"limit", "sharing", newLimitCommand},
		{"doctor", "server", newDoctorCommand},
		{"coordinator", "server", newCoordinatorCommand},
		{"worker", "server", newWorkerCommand},
		{"dev", "server", newDevCommand},
		{"bench", "server", newBenchCommand},
		{"login", "access", newLoginCommand},
		{"context", "access", newContextCommand},
		{"token", "access", newTokenCommand},
		{"identity", "access", newIdentityCommand},
		{"audit", "access", newAuditCommand},
		{"aws", "access", newAwsCommand},
		{"version", "", newVersionCommand},
	}
}

// commandsFor returns the command that the first argument names, since to build all with their flags takes as long as to
// read a job file. For anything else, such as help, completion or a typo, it returns all.
func commandsFor(args []string) []commandEntry {
	all := listCommands()
	i := slices.IndexFunc(all, func(entry commandEntry) bool { return len(args) > 0 && entry.name == args[0] })
	if i < 0 {
		return all
	}
	return all[i : i+1]
}

// build creates the command, and adds what all have in their help and in their errors.
func (e commandEntry) build(a *app) *cobra.Command {
	c := e.create(a)
	c.GroupID = e.group
	c.Long = strings.TrimRight(c.Long, "\n") + "\n" + exitHelp(c.Name())
	c.DisableFlagsInUseLine = true
	explainWrongArgs(c)
	return c
}

// explainWrongArgs replaces cobra's errors about the number of arguments, for a command and all below it.
func explainWrongArgs(c *cobra.Command) {
	for _, sub := range c.Commands() {
		explainWrongArgs(sub)
	}
	check := c.Args
	if check == nil {
		return
	}
	c.Args = func(cmd *cobra.Command, args []string) error {
		err := check(cmd, args)
		if _, told := errors.AsType[*usageError](err); told || err == nil {
			return err
		}
		return &usageError{err: wrongArgs(cmd, args), command: cmd.CommandPath()}
	}
}
