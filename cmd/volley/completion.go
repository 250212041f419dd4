// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/text/render"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const (
	// maxJobCompletions is how many of the newest jobs are offered.
	maxJobCompletions = 50
	// maxCompletions bounds the number of completions: more do not help, and shells ask before they
	// show them.
	maxCompletions = 100
)

// completionTimeout is short because the shell blocks until the answer arrives. Tests raise it.
var completionTimeout = time.Second

type completer = func(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective)

// remoteCompleter returns a completer that asks the coordinator, for up to most arguments (0: any
// number). On errors and timeouts it offers nothing, because an error text would end up in the
// command line.
func remoteCompleter(a *app, most int, list func(ctx context.Context, s *session, args []string, prefix string) ([]cobra.Completion, error)) completer {
	return func(cmd *cobra.Command, args []string, prefix string) (words []cobra.Completion, how cobra.ShellCompDirective) {
		how = cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveKeepOrder
		if most > 0 && len(args) >= most {
			return nil, how
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		a.retryFor = "0"
		if opener(a).IsOnEC2() { // a key press must not start an instance
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		err := a.withSession(ctx, func(s *session) (err error) {
			words, err = list(ctx, s, args, prefix)
			return err
		})
		if err != nil {
			return nil, how
		}
		return words[:min(len(words), maxCompletions)], how
	}
}

// registerFlagCompleter is remoteCompleter for the value of a flag.
func registerFlagCompleter(a *app, cmd *cobra.Command, flag string, list func(ctx context.Context, s *session, args []string, prefix string) ([]cobra.Completion, error)) {
	one := remoteCompleter(a, 0, list)
	if err := cmd.RegisterFlagCompletionFunc(flag, func(cmd *cobra.Command, _ []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return one(cmd, nil, prefix)
	}); err != nil {
		panic(err) // a bug: the flag is missing, or already has a completer
	}
}

// completeJob offers ids and names of the newest jobs.
func completeJob(a *app, most int) completer { return remoteCompleter(a, most, offerJobs) }

// completeTask offers jobs, and after `17:` or `17#` the tasks of one.
func completeTask(a *app, most int) completer {
	return remoteCompleter(a, most, func(ctx context.Context, s *session, args []string, prefix string) ([]cobra.Completion, error) {
		if at := strings.IndexAny(prefix, ":#"); at > 0 {
			return offerTasks(ctx, s, args, prefix[:at], prefix[at:])
		}
		return offerJobs(ctx, s, args, prefix)
	})
}

func offerJobs(ctx context.Context, s *session, args []string, prefix string) ([]cobra.Completion, error) {
	var jobs []*volleyv1.Job
	for j, err := range firstN(s.List(ctx, &volleyv1.ListJobsRequest{PageSize: maxJobCompletions}), maxJobCompletions, nil) {
		if err != nil {
			return nil, err
		}
		jobs = append(jobs, j)
	}
	return jobCompletions(jobs, args, prefix), nil
}

// offerTasks offers the indexes of an array job, or the ranks of a multi-node job, that begin with
// typed.
func offerTasks(ctx context.Context, s *session, args []string, name, typed string) (list []cobra.Completion, err error) {
	ref, err := s.Resolve(ctx, name)
	if err != nil {
		return nil, err
	}
	d, err := s.Job(ctx, ref)
	if err != nil {
		return nil, err
	}
	sep, about := ":", "task of "
	if d.Job.MultiNode {
		sep, about = "#", "rank of "
	}
	if typed[:1] != sep || !d.Job.Array && !d.Job.MultiNode {
		return nil, nil
	}
	for _, index := range indexesWithPrefix(typed[1:], d.Job.Size, d.Job.ArrayIndexes) {
		if word := name + sep + index; !slices.Contains(args, word) {
			list = append(list, cobra.CompletionWithDesc(word, about+render.Clean(d.Job.Name)))
		}
	}
	return list, nil
}

// indexesWithPrefix returns the first indexes of a job that begin with what was typed: for "1"
// these are 1, 10 to 19, 100 to 199.
func indexesWithPrefix(typed string, tasks uint64, own []*volleyv1.IndexRange) (list []string) {
	size := sharding.IndexAt(own, tasks) // above all indexes
	from, to := uint64(0), size
	if typed != "" {
		n, err := strconv.ParseUint(typed, 10, 63)
		if err != nil || strconv.FormatUint(n, 10) != typed {
			return nil
		}
		from, to = n, n+1
	}
	for from < size {
		for n := sharding.PositionFrom(own, from); n < sharding.PositionFrom(own, min(to, size)); n++ {
			list = append(list, strconv.FormatUint(sharding.IndexAt(own, n), 10))
			if len(list) == maxCompletions {
				return list
			}
		}
		if typed == "" || from == 0 || from > size/10 {
			return list
		}
		from, to = from*10, to*10
	}
	return list
}

// completeNode offers the names of nodes, and ids where a name is not enough.
func completeNode(a *app, most int, command string) completer {
	return remoteCompleter(a, most, func(ctx context.Context, s *session, args []string, prefix string) ([]cobra.Completion, error) {
		nodes, err := s.Nodes(ctx)
		return nodeCompletions(nodes, command, args, prefix), err
	})
}

// completeGPU offers the UUIDs to which a command can be applied.
func completeGPU(a *app, command string) completer {
	return remoteCompleter(a, 0, func(ctx context.Context, s *session, args []string, prefix string) ([]cobra.Completion, error) {
		devices, err := s.Devices(ctx, "")
		return gpuCompletions(devices, command, args, prefix), err
	})
}

// completeQueue offers the names of queues.
func completeQueue(a *app, most int) completer { return remoteCompleter(a, most, offerQueues) }

func offerQueues(ctx context.Context, s *session, args []string, prefix string) (list []cobra.Completion, err error) {
	queues, err := s.Queues(ctx)
	for _, q := range queues {
		if name := q.GetQueue().GetName(); strings.HasPrefix(name, prefix) && !slices.Contains(args, name) {
			list = append(list, cobra.CompletionWithDesc(name, render.Plural(q.GetJobs(), "job")))
		}
	}
	return list, err
}

// offerPools offers the pools that nodes are in.
func offerPools(ctx context.Context, s *session, _ []string, prefix string) (list []cobra.Completion, err error) {
	nodes, err := s.Nodes(ctx)
	of := map[string]int{}
	for _, n := range nodes {
		of[n.GetPool()]++
	}
	for _, name := range slices.Sorted(maps.Keys(of)) {
		if name != "" && strings.HasPrefix(name, prefix) {
			list = append(list, cobra.CompletionWithDesc(name, render.Plural(of[name], "node")))
		}
	}
	return list, err
}

// offerNames offers the names of the newest jobs.
func offerNames(ctx context.Context, s *session, args []string, prefix string) (list []cobra.Completion, err error) {
	for j, err := range firstN(s.List(ctx, &volleyv1.ListJobsRequest{PageSize: maxJobCompletions}), maxJobCompletions, nil) {
		if err != nil {
			return nil, err
		}
		if strings.HasPrefix(j.Name, prefix) && !slices.Contains(list, j.Name) {
			list = append(list, j.Name)
		}
	}
	return list, nil
}

// offerTokens offers the ids of valid join tokens.
func offerTokens(ctx context.Context, s *session, _ []string, prefix string) (list []cobra.Completion, err error) {
	tokens, err := s.Tokens(ctx)
	for _, t := range tokens {
		if tokenState(t, time.Now()) == "VALID" && strings.HasPrefix(t.GetId(), prefix) {
			list = append(list, cobra.CompletionWithDesc(t.GetId(), render.Clean(t.GetRole())))
		}
	}
	return list, err
}

// offerIdentities offers the identities that are not revoked.
func offerIdentities(ctx context.Context, s *session, _ []string, prefix string) (list []cobra.Completion, err error) {
	identities, err := s.Identities(ctx, &volleyv1.ListIdentitiesRequest{})
	for _, i := range identities {
		if i.GetRole() == "" { // only a binding
			continue
		}
		if word := i.GetRole() + "/" + i.GetName(); !i.GetRevoked() && strings.HasPrefix(word, prefix) && !slices.Contains(list, word) {
			list = append(list, word)
		}
	}
	return list, err
}

// jobCompletions are the ids and names that begin with the prefix, newest first, except those
// already on the command line.
func jobCompletions(jobs []*volleyv1.Job, args []string, prefix string) []cobra.Completion {
	var ids, names []cobra.Completion
	seen := map[string]bool{}
	for _, j := range jobs {
		offer := func(list *[]cobra.Completion, word, about string) {
			if strings.HasPrefix(word, prefix) && !seen[word] && !slices.Contains(args, word) {
				*list = append(*list, cobra.CompletionWithDesc(word, about))
			}
			seen[word] = true
		}
		offer(&ids, j.Id, fmt.Sprintf("%s %s", render.Clean(j.Name), render.Enum(j.State)))
		offer(&names, j.Name, fmt.Sprintf("job %s %s", j.Id, render.Enum(j.State)))
	}
	return append(names, ids...)
}

// completeFile offers job files for the one argument.
func completeFile(_ *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
	if len(args) > 0 {
		return nil, cobra.ShellCompDirectiveNoFileComp
	}
	return []cobra.Completion{"yaml", "yml"}, cobra.ShellCompDirectiveFilterFileExt
}

// completeWords offers the values of a flag. They are parsed from its help text, as in "table, json
// or name", so that the two cannot differ.
func completeWords(cmd *cobra.Command, flag, words string) {
	list := strings.FieldsFunc(strings.ReplaceAll(words, " or ", ", "), func(r rune) bool { return r == ',' || r == ' ' })
	if err := cmd.RegisterFlagCompletionFunc(flag, cobra.FixedCompletions(list, cobra.ShellCompDirectiveNoFileComp)); err != nil {
		panic(err) // a bug: the flag is missing, or already has a completer
	}
}
