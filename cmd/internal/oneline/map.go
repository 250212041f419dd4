// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/volley-batch/volley/internal/job/jobfile"
	"github.com/volley-batch/volley/internal/text/lazyregexp"
	"github.com/volley-batch/volley/sharding"
)

// Map is the line of `volley map`.
type Map struct {
	// Args name the records. Without any, or with "-", they are the lines of Input.
	Args  []string
	Input io.Reader
	// EndsAtNull says that a zero byte ends each line.
	EndsAtNull bool
	// Separator is --colsep: it divides each line into the columns {1}, {2} and so on. Empty: not given.
	Separator string
	// Batch is how many lines or arguments one task gets. 0 means 1.
	Batch uint
	// Without a Command, each line is one.
	Command []string
}

// parallelPlaceholders has our names for those of GNU parallel.
var parallelPlaceholders = map[string]string{".": "noext", "/": "basename", "//": "dirname", "/.": "stem"}

// awkActions has the braces of awk's one-word actions doubled, so that they stay text.
var awkActions = map[string]string{"print": "{print}", "next": "{next}", "exit": "{exit}"}

var (
	awkRE = lazyregexp.New(`\b[gm]?awk\b`)
	// numberedFieldRE matches {1} where it is no count of a regular expression: at the start of a word or of a file's name.
	numberedFieldRE = lazyregexp.New(`(^|[ /=])\{1[./]*\}|^\{[2-9]\}`)
	// foreignFieldRE matches the rarer placeholders of GNU parallel and rush.
	foreignFieldRE = lazyregexp.New(`\{(/?\.\.+|\d[./]+|=.*=|%[.:]+|\^[\w.]+)\}`)
)

// NewMap makes the job of a line whose other flags are in o. It blocks on Input until ctx ends.
func NewMap(ctx context.Context, m Map, o jobfile.Options) (*Job, error) {
	if err := checkParallelWords(m); err != nil {
		return nil, err
	}
	shell := chooseShell(o.Image != "")
	j := newJob(command{words: []string{shell, "-c", "{line}"}}, o.Env)
	if turnsErrexitOff(o) { // the worker adds `set -e` only to the lines of that very command
		j.command.words = []string{shell, "+e", "-c", "{line}"}
	}
	j.line.Program = "commands"
	if len(m.Command) > 0 {
		j = newJob(parseCommand(m.Command, shell), o.Env)
	}
	j.command.renamePlaceholders(parallelPlaceholders)
	if err := cmp.Or(j.command.checkBraces(), j.command.checkOperators()); err != nil {
		return nil, err
	}
	if m.Separator != "" {
		numberColumns(&j.command)
	}
	if slices.ContainsFunc(m.Command, awkRE.MatchString) {
		j.command.renamePlaceholders(awkActions)
	}
	finder := recordFinder{Map: m, job: j, used: j.command.listPlaceholders()}
	finder.hasOwnFormat = setsKey(o, "map.format")
	if m.Batch > 1 && len(listFields(finder.used)) > 0 {
		return nil, errors.New("with --batch a task has several lines or files: write a command with {} for all of them, and no other part of a record")
	}
	whole, err := finder.findRecords(ctx)
	if err == nil && !setsKey(o, "map.serve") {
		err = placeRecord(&j.command, whole, finder.used)
	}
	if err == nil && m.Batch > 1 {
		err = spreadBatch(&j.command)
	}
	if err != nil {
		j.Close()
		return nil, err
	}
	return j, nil
}

// checkParallelWords refuses the words of GNU parallel that would otherwise be passed on as text.
func checkParallelWords(m Map) error {
	used := listPlaceholders(m.Command...)
	switch words := slices.Concat(m.Args, m.Command); {
	case slices.Contains(words, ":::") || slices.Contains(words, "::::"):
		return errors.New("write the records first, as in `volley map a b c -- echo {}`; for combinations, write `volley sweep x=a,b y=1,2 -- echo {x} {y}`")
	case slices.Contains(used, "#"):
		return errors.New("{#} is not defined; write {index}, which counts from 0")
	case slices.Contains(used, "%"):
		return errors.New("{%} is not defined; to give each task a GPU of its own, add --gpus 1")
	case m.Separator == "" && slices.ContainsFunc(m.Command, numberedFieldRE.MatchString):
		return errors.New("for {1} and {2}, say what separates the columns, as in --colsep , or --colsep ' '; or write {} for a line, or the names in a table's header")
	case slices.ContainsFunc(m.Command, foreignFieldRE.MatchString):
		return errors.New("that placeholder is another tool's; write {}, {stem}, {basename}, {dirname} or {noext}")
	}
	return nil
}

// listFields returns those of the names in braces that stand for a part of a record.
func listFields(used []string) []string {
	return slices.DeleteFunc(slices.Clone(used), func(name string) bool {
		isOfTask := slices.Contains([]string{"index", "attempt", "job"}, name)
		return isOfTask || !sharding.ValidName(name)
	})
}

// placeRecord fills in {}, or appends the record if the command names no part of it. whole are the fields that make up a record.
func placeRecord(c *command, whole, used []string) error {
	var words []string
	for _, field := range whole {
		words = append(words, "{"+field+"}")
	}
	isOfWhole := func(name string) bool { return slices.Contains(whole, name) }
	switch hasBraces := slices.Contains(used, ""); {
	case hasBraces && len(whole) == 1:
		c.renamePlaceholders(map[string]string{"": whole[0]})
	case hasBraces:
		return fmt.Errorf("{} is ambiguous for a table; write %s for its cells", strings.Join(words, " "))
	case len(listFields(used)) == 0 && !slices.ContainsFunc(used, isOfWhole):
		if err := c.appendWords(words, "{}"); err != nil {
			return err
		}
	}
	for i, word := range c.words {
		c.words[i] = strings.ReplaceAll(word, "{{}}", "{}")
	}
	c.quoteValuesInScript(slices.Concat(whole, listFields(used)))
	return nil
}

// spreadBatch makes each item of a batch an argument of its own.
func spreadBatch(c *command) error {
	for _, word := range c.words {
		parts := strings.Split(word, "{line}")
		for i := 1; i < len(parts); i++ {
			isOwnWord := word == "{line}" || (c.shebang != "" && sharding.StandsAlone(parts[i-1], parts[i]))
			if !isOwnWord {
				return errors.New("with --batch, {} stands for several arguments: write it as a word of its own, without quotes")
			}
		}
	}
	c.renamePlaceholders(map[string]string{"line": "line:words"})
	return nil
}

func isRegularFile(path string) bool {
	info, err := os.Stat(path)
	return err == nil && info.Mode().IsRegular()
}

// setRecords names the data of a map. typed is what messages call it.
func setRecords(j *Job, typed, over, format string) {
	j.addSetting(typed, "map.over", strconv.Quote(over))
	if format != "" {
		j.addSetting(typed, "map.format", format)
	}
}
