// SPDX-License-Identifier: Apache-2.0

package slurmface

import (
	"context"
	"errors"
	"slices"
	"strings"
)

// AccountNames are Slurm's commands about accounts. Volley has no accounts, and takes any name for one. A tool that
// checks its account before it submits, as Snakemake does, needs these commands to exist.
var AccountNames = []string{"sacctmgr", "sshare"}

// listNoAccounts prints nothing, which such tools take to mean that there is nothing to check.
func listNoAccounts(context.Context, *Face, []string) error { return nil }

func runSacctmgr(ctx context.Context, f *Face, args []string) error {
	isQuery := slices.ContainsFunc(args, func(word string) bool { return slices.Contains([]string{"list", "show"}, strings.ToLower(word)) })
	if !isQuery {
		return errors.New("only list and show are supported, since Volley has no accounts: `volley share` and `volley quota` divide a cluster")
	}
	return listNoAccounts(ctx, f, args)
}
