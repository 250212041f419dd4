// SPDX-License-Identifier: Apache-2.0

package main

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"google.golang.org/protobuf/proto"

	"github.com/volley-batch/volley/internal/text/render"
)

// listFormats are the output formats of all listings.
const listFormats = "table, wide, json, yaml or name"

// listCommand makes c print the rows that ask returns. what is their plural noun.
func listCommand[T proto.Message](a *app, c *cobra.Command, what string, listing func(now time.Time) render.Listing[T],
	ask func(ctx context.Context, s *session, args []string) ([]T, error),
) *cobra.Command {
	c.RunE = func(cmd *cobra.Command, args []string) error {
		format, err := a.format()
		if err != nil {
			return err
		}
		return a.withSession(cmd.Context(), func(s *session) error {
			rows, err := ask(cmd.Context(), s, args)
			if err != nil {
				return err
			}
			return printList(a, format, what, listing(time.Now()), render.Slice(rows))
		})
	}
	a.outputFlag(c, "table", listFormats)
	return c
}

// showCommand makes c print the message that ask returns: as JSON or YAML, or else with printText.
func showCommand[T proto.Message](a *app, c *cobra.Command, formats string,
	ask func(ctx context.Context, s *session, args []string) (T, error), printText func(T, render.Format) error,
) *cobra.Command {
	c.RunE = func(cmd *cobra.Command, args []string) error {
		format, err := a.format()
		if err != nil {
			return err
		}
		return a.withSession(cmd.Context(), func(s *session) error {
			m, err := ask(cmd.Context(), s, args)
			switch {
			case err != nil:
				return err
			case format == render.FormatJSON, format == render.FormatYAML:
				return render.One(a.out, format, withCommandWarnings(a, render.Message(m)))
			}
			return printText(m, format)
		})
	}
	a.outputFlag(c, "table", formats)
	return c
}

// withCommandWarnings adds the member "warnings" if the command has found any, and the object has none of its own.
func withCommandWarnings(a *app, o render.Object) render.Object {
	if slices.ContainsFunc(o, func(f render.Field) bool { return f.Name == "warnings" }) {
		return o
	}
	var list []any
	for _, f := range a.warnings.Shown("") {
		list = append(list, render.Message(f))
	}
	if len(list) == 0 {
		return o
	}
	return append(o, render.Field{Name: "warnings", Value: list})
}

// sortedByName sorts rows by name; the coordinator returns them in order of creation.
func sortedByName[T any](rows []T, name func(T) string) []T {
	slices.SortStableFunc(rows, func(a, b T) int { return strings.Compare(name(a), name(b)) })
	return rows
}

// printList writes rows. For an empty table it also says so on stderr, because a bare header looks
// truncated.
func printList[T proto.Message](a *app, format render.Format, what string, l render.Listing[T], rows iter.Seq2[T, error]) error {
	some := false
	err := l.Write(a.out, format, a.outStyle(), a.width(a.out), func(yield func(T, error) bool) {
		for row, err := range rows {
			some = true
			if !yield(row, err) {
				return
			}
		}
	})
	if err == nil && !some && (format == render.FormatTable || format == render.FormatWide) {
		fmt.Fprintf(a.err, "no %s\n", what)
	}
	return err
}

// firstN ends a sequence after n elements. 0 means no limit. Unless more is nil, it reads one more element, which may
// take a call, and sets *more if there is one.
func firstN[T any](seq iter.Seq2[T, error], n int, more *bool) iter.Seq2[T, error] {
	return func(yield func(T, error) bool) {
		count := 0
		for v, err := range seq {
			if count++; n > 0 && count > n {
				*more = err == nil
				return
			}
			if !yield(v, err) || count == n && more == nil {
				return
			}
		}
	}
}
