// SPDX-License-Identifier: Apache-2.0

package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/client"
	"github.com/volley-batch/volley/internal/aws/awsstack"
	"github.com/volley-batch/volley/internal/text/render"
)

func newAwsStacksCommand(a *app) *cobra.Command {
	c := &cobra.Command{
		Use:   "stacks [NAME]",
		Short: "List stacks with their parameters, resources and outputs",
		Long: `Show the stacks of volley aws apply, or one of them, as the last apply has left them.
Parameters with NoEcho, and outputs that contain them, are shown as ****.`,
		Example: "  volley aws stacks\n  volley aws stacks batch -o json | jq -r .outputs.Queue",
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			format, err := a.format()
			if err != nil {
				return err
			}
			return a.withSession(cmd.Context(), func(s *session) error {
				stacks, err := awsstack.List(cmd.Context(), s.Aws().Conn())
				if err != nil {
					return stackError(cmd.Context(), &awsstack.Report{}, err)
				}
				if len(args) == 0 {
					return printStacks(a, format, stacks)
				}
				i := slices.IndexFunc(stacks, func(s awsstack.Summary) bool { return s.Name == args[0] })
				switch {
				case i < 0:
					return &client.Error{Kind: client.NotFound, Msg: fmt.Sprintf("there is no stack %.140q", args[0])}
				case format == render.FormatJSON, format == render.FormatYAML:
					return render.One(a.out, format, stackObject(stacks[i]))
				}
				return printStacks(a, format, stacks[i:i+1])
			})
		},
	}
	a.outputFlag(c, "table", "table, json, yaml or name")
	return c
}

func printStacks(a *app, format render.Format, stacks []awsstack.Summary) error {
	if format == render.FormatJSON || format == render.FormatYAML {
		array := render.NewArray(a.out, format)
		for _, s := range stacks {
			if err := array.Add(stackObject(s)); err != nil {
				return err
			}
		}
		return array.Close()
	}
	if len(stacks) == 0 && format != render.FormatName {
		fmt.Fprintln(a.err, "no stacks")
	}
	var b strings.Builder
	for i, s := range stacks {
		if format == render.FormatName {
			fmt.Fprintln(&b, render.Clean(s.Name))
			continue
		}
		if i > 0 {
			b.WriteString("\n")
		}
		fmt.Fprintln(&b, render.Clean(fmt.Sprintf("stack %s, in %s, from %s", s.Name, s.Region, s.Source)))
		resources := map[string]string{}
		for _, r := range s.Resources {
			// After a failure the replaced resource may still be there.
			resources[r.ID] = strings.TrimPrefix(resources[r.ID]+", "+r.Name+" ("+r.Type+")", ", ")
		}
		writeNamedValues(&b, "parameters", s.Parameters)
		writeNamedValues(&b, "imports", s.Imports)
		writeNamedValues(&b, "values of resources that are left out", s.Attributes)
		writeNamedValues(&b, "resources", resources)
		writeNamedValues(&b, "outputs", s.Outputs)
	}
	_, err := io.WriteString(a.out, b.String())
	return err
}

func writeNamedValues(b *strings.Builder, title string, values map[string]string) {
	if len(values) > 0 {
		fmt.Fprintf(b, "  %s:\n", title)
	}
	for _, name := range slices.Sorted(maps.Keys(values)) {
		fmt.Fprintf(b, "    %s\n", render.Clean(name+" = "+values[name]))
	}
}

func stackObject(s awsstack.Summary) render.Object {
	sorted := func(values map[string]string) render.Object {
		o := render.Object{}
		for _, name := range slices.Sorted(maps.Keys(values)) {
			o = append(o, render.Field{Name: name, Value: values[name]})
		}
		return o
	}
	resources := []any{}
	for _, r := range s.Resources {
		resources = append(resources, sorted(map[string]string{"id": r.ID, "name": r.Name, "type": r.Type}))
	}
	return render.Object{
		{Name: "name", Value: s.Name},
		{Name: "template", Value: s.Source},
		{Name: "region", Value: s.Region},
		{Name: "parameters", Value: sorted(s.Parameters)},
		{Name: "imports", Value: sorted(s.Imports)},
		{Name: "attributes", Value: sorted(s.Attributes)},
		{Name: "resources", Value: resources},
		{Name: "outputs", Value: sorted(s.Outputs)},
	}
}
