// SPDX-License-Identifier: Apache-2.0

package main

import (
	"errors"
	"os"

	"github.com/mattn/go-isatty"
	"github.com/spf13/cobra"

	"github.com/volley-batch/volley/cmd/internal/oneline"
)

func newMapCommand(a *app) *cobra.Command {
	var o lineOptions
	var line oneline.Map
	c := &cobra.Command{
		Use:   "map [GLOB | FILE... | TABLE] [-- COMMAND...]",
		Short: "Run a command for each file, row or line",
		Long: `Run a command for each file, row of a table, or line of standard input. Without a COMMAND,
each line is one. Tasks start when the input has ended.

  {}           the file or line, such as in/a.wav; {{}} is a literal {}
  {stem}       a
  {basename}   a.wav
  {dirname}    in
  {noext}      in/a
  {COLUMN}     a cell of a table: CSV, TSV, JSON, Parquet or Excel
  {1} {2}      with --colsep, the cells of lines that have no header

For a single text file or table, write {line} or a column, or {file} for the file itself. Otherwise
a record without a placeholder is the last argument. What tasks print is passed on whole and
in the order of the input. All that Volley says goes to stderr.

Tasks work in this folder, and all of them run every time. --keep-done runs only the records
that are new or have failed with this COMMAND, and the files of a glob or of arguments that have
changed. On other machines tasks work in copies of the project, and their files come back.

` + lineHelp,
		Example: `  volley map 'in/*.wav' -- ffmpeg -i {} out/{stem}.mp3
  cat urls.txt | volley map --rate 5/1s -- curl -fsS {}
  volley map cities.csv -- 'forecast {city} > out/{id}.txt'
  volley map --gpus 1 < commands.txt`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) error {
			o.logsInOrder = true
			return o.runLine(cmd, a, args, func(records, command []string) (*oneline.Job, error) {
				if f, isFile := a.in.(*os.File); isFile && len(records) == 0 && isatty.IsTerminal(f.Fd()) {
					return nil, errors.New("name files or a table, as in `volley map '*.txt' -- wc {}`, or pipe lines in, as in `seq 3 | volley map -- echo {}`")
				}
				line.Args = records
				line.Input = a.in
				line.Command = command
				return oneline.NewMap(cmd.Context(), line, o.from.Options.Options)
			})
		},
	}
	o.registerFlags(a, c)
	c.Flags().BoolVarP(&line.EndsAtNull, "null", "0", false, "zero bytes end the lines, as after find -print0")
	c.Flags().VarP((*nonEmptyString)(&line.Separator), "colsep", "C", "divide each line at this `character` into {1}, {2} and so on")
	c.Flags().UintVarP(&line.Batch, "batch", "n", 1, "give each task this `number` of lines or files, as several arguments")
	return c
}
