// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/internal/aws/ec2account"
)

const ec2RegionHelp = "only this AWS `region` (default: all that Volley has used)"

func newEC2Command(a *app) *cobra.Command {
	return newCommandGroup(&cobra.Command{
		Use:   "ec2 COMMAND",
		Short: "Show or remove what --on ec2 has created in your AWS account",
		Long: `Without a launch template, --on ec2 creates a role, a bucket, a security group and a
template for you. These commands find them with your AWS profile, and need no
coordinator.`,
		Example: "  volley ec2 show\n  volley ec2 remove",
	}, newEC2ShowCommand(a), newEC2RemoveCommand(a))
}

func newEC2ShowCommand(a *app) *cobra.Command {
	var region string
	c := &cobra.Command{
		Use:     "show",
		Short:   "List your instances, bucket and other resources",
		Long:    "List all that --on ec2 has created for you, and change nothing.",
		Example: "  volley ec2 show\n  AWS_PROFILE=lab volley ec2 show --region eu-west-1",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			_, err := showEC2Inventories(cmd.Context(), a, region)
			return err
		},
	}
	c.Flags().StringVar(&region, "region", "", ec2RegionHelp)
	return c
}

func showEC2Inventories(ctx context.Context, a *app, region string) ([]*ec2account.Inventory, error) {
	inventories, err := ec2account.ReadInventories(ctx, region, a.showWarnings)
	if err == nil && len(inventories) == 0 {
		fmt.Fprintln(a.err, "found nothing that Volley has created for you")
	}
	for _, inventory := range inventories {
		a.printf("%s", inventory)
	}
	return inventories, err
}

func newEC2RemoveCommand(a *app) *cobra.Command {
	var region string
	var yes, deleteData bool
	c := &cobra.Command{
		Use:     "remove",
		Aliases: []string{"rm"},
		Short:   "End your instances, and remove all that --on ec2 has created",
		Long: `List all that --on ec2 has created for you, ask, and remove it. Running jobs lose
their instances. A second question is about data: the objects in the bucket, and the
jobs and results on the coordinator instance. If you keep the data, the coordinator
instance is only stopped. After an interruption, run the command again.`,
		Example: "  volley ec2 remove\n  volley ec2 remove --yes --delete-data",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return removeEC2Resources(cmd.Context(), a, region, yes, deleteData)
		},
	}
	c.Flags().StringVar(&region, "region", "", ec2RegionHelp)
	c.Flags().BoolVar(&yes, "yes", false, "ask nothing; data stay unless --delete-data is given")
	c.Flags().BoolVar(&deleteData, "delete-data", false, "also delete the bucket's objects and the coordinator's disk")
	return c
}

func removeEC2Resources(ctx context.Context, a *app, region string, yes, deleteData bool) error {
	inventories, err := showEC2Inventories(ctx, a, region)
	if len(inventories) == 0 {
		return err
	}
	if err := confirmAction(ctx, a, "End the instances and remove these resources?", yes, "--yes"); err != nil {
		return err
	}
	if !yes && slices.ContainsFunc(inventories, (*ec2account.Inventory).HasData) {
		err := confirmAction(ctx, a, "Also delete the checkpoints, outputs and results that they hold? This cannot be undone.", deleteData, "--delete-data")
		if err != nil && !errors.Is(err, errDeclined) {
			return err
		}
		deleteData = err == nil
	}
	var failures error
	for _, inventory := range inventories {
		region := inventory.Account.Region
		fmt.Fprintf(a.err, "%s: removing; instances can take minutes to end\n", region)
		switch err := inventory.Remove(ctx, deleteData); {
		case err != nil:
			failures = errors.Join(failures, fmt.Errorf("%s: not all was removed: %w", region, err))
		case inventory.HasData() && !deleteData:
			a.printf("%s: no instance runs. The data and what they need were kept, and AWS bills their storage.\n"+
				"Fetch them with `volley get` or `volley recall`, then run `volley ec2 remove --delete-data`.\n", region)
		default:
			a.printf("%s: all removed\n", region)
		}
	}
	return failures
}
