// SPDX-License-Identifier: Apache-2.0

package oneline

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/volley-batch/volley/internal/data/dataset/remote"
	"github.com/volley-batch/volley/internal/data/table"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

const stdinName = "standard input"

// recordFinder decides what the records of a line are, and gives its job the key `map`. Its methods return the fields
// that make up a whole record.
type recordFinder struct {
	Map
	job *Job
	// used are the names that the command has in braces.
	used []string
	// hasOwnFormat says that --set gives map.format.
	hasOwnFormat bool
}

func (f *recordFinder) findRecords(ctx context.Context) (whole []string, _ error) {
	switch {
	case f.Separator != "":
		return f.takeColumns(ctx)
	case f.readsInput():
		return f.takeInput(ctx)
	case f.EndsAtNull:
		return nil, errors.New("-0 is for standard input, as in `find . -print0 | volley map -0 -- COMMAND`")
	case len(f.Command) == 0 && (len(f.Args) > 1 || !mayListCommands(f.Args[0])):
		return nil, errors.New("write the command after `--`, as in `volley map 'in/*.txt' -- wc -l {}`; to run the lines of a file, write `volley map < FILE`")
	case len(f.Args) > 1:
		return f.takeArguments(ctx)
	}
	return f.takeLoneArgument(ctx, f.Args[0])
}

// mayListCommands is false for a program, and for a file that is rather the record of a forgotten command.
func mayListCommands(path string) bool {
	info, err := os.Stat(path)
	if err != nil || !isListName(path) {
		return false
	}
	return info.Mode().Perm()&0o111 == 0 || filepath.Ext(path) != ""
}

func isListName(path string) bool {
	return slices.Contains([]string{".txt", ".lst", ".list", ""}, strings.ToLower(filepath.Ext(path)))
}

// isGlob is false for a file that has such characters in its name, and for the address of a web page.
func isGlob(word string) bool {
	_, err := os.Lstat(word)
	isAddress := strings.Contains(word, "://") && !remote.IsURL(word)
	return err != nil && !isAddress && strings.ContainsAny(word, "*?[{")
}

func (f *recordFinder) usesAny(names ...string) bool {
	return slices.ContainsFunc(f.used, func(name string) bool { return slices.Contains(names, name) })
}

// takeLoneArgument has to tell a table from the only file that the shell has found for a pattern.
func (f *recordFinder) takeLoneArgument(ctx context.Context, arg string) (whole []string, _ error) {
	info, statErr := os.Stat(arg)
	quoted := sharding.ShellQuote(arg)
	namesFile := f.usesAny(pathFields...)
	namesColumn := slices.ContainsFunc(listFields(f.used), func(name string) bool { return !slices.Contains(pathFields, name) })
	switch {
	case isGlob(arg) && !f.hasOwnFormat:
		return f.takeGlob(ctx, arg)
	case statErr == nil && info.Mode()&(os.ModeNamedPipe|os.ModeDevice) != 0: // <(COMMAND)
		return f.takeFileAsInput(ctx, arg)
	case isRegularFile(arg) && table.DetectFormat(arg) == table.Auto && f.usesAny("line"):
		return f.takeLines(ctx, arg)
	case namesColumn || f.hasOwnFormat || table.DetectFormat(arg) != table.Auto:
		return f.takeTable(ctx, arg, namesColumn)
	case statErr != nil && !strings.Contains(arg, "://"):
		return nil, describeMissingFile(arg)
	case statErr != nil || namesFile:
	case info.IsDir():
		return nil, fmt.Errorf("%s is a folder; for its files write %s, and for the folder itself write {file} in the command", quoted, sharding.ShellQuote(filepath.Join(arg, "*")))
	case isListName(arg):
		return nil, fmt.Errorf("%s may be a list or the only file; in the command, write {line} for each of its lines, or {file} for the file itself", quoted)
	}
	return f.takeArguments(ctx)
}

func describeMissingFile(path string) error {
	if m := rangeRE.FindStringSubmatch(path); m != nil {
		return fmt.Errorf("%s: no such file; for these numbers write `seq %s %s | volley map -- COMMAND`", path, m[1], m[2])
	}
	if near := sharding.NearestFile(path, false); near != "" {
		return fmt.Errorf("%s: no such file; did you mean %s?", path, filepath.Join(filepath.Dir(path), near))
	}
	return fmt.Errorf("%s: no such file; if this text is the only record, write `echo %s | volley map -- COMMAND`", path, sharding.ShellQuote(path))
}

func (f *recordFinder) takeGlob(ctx context.Context, glob string) (whole []string, _ error) {
	if f.Batch > 1 || matchFolders(glob) != nil {
		return f.takeArguments(ctx)
	}
	if remote.IsURL(glob) {
		setRecords(f.job, glob, glob, "")
		return []string{"path"}, nil
	}
	dashed, _ := filepath.Glob("-*")                                  // the pattern is valid
	if f.usesAny("noext", "basename", "dirname") || len(dashed) > 0 { // the loader's files lack these fields, and a leading ./
		return f.takeArguments(ctx)
	}
	setRecords(f.job, glob, glob, "")
	return []string{"file"}, nil
}

// takeLines maps over a text file in its place, so that a saved job follows its changes.
func (f *recordFinder) takeLines(ctx context.Context, path string) (whole []string, _ error) {
	if f.usesAny(pathFields...) {
		return f.takeFileAsInput(ctx, path)
	}
	setRecords(f.job, path, path, "lines")
	f.job.addSetting(path, "map.files", "[]")
	return []string{"line"}, nil
}

// takeTable takes the file itself after all if the command has {file} or the like, and no column has that name.
func (f *recordFinder) takeTable(ctx context.Context, path string, namesColumn bool) (whole []string, err error) {
	if !namesColumn || f.usesAny("") {
		whole, err = readColumns(ctx, &volleyv1.Map{Over: path}, table.Head{})
	}
	if !namesColumn && f.usesAny(pathFields...) && !f.usesAny(whole...) {
		return f.takeArguments(ctx)
	}
	if err != nil { // the loader says why, unless a --set makes the table readable
		whole = []string{"line"}
	}
	isMeantAsTable := namesColumn || f.hasOwnFormat || f.usesAny(whole...)
	if !isMeantAsTable && isRegularFile(path) { // `rm {}` must not get the cells of the only match of *.csv
		return nil, fmt.Errorf("%s may be a table or the only file; in the command, write {%s} for the cells of each row, or %s for the file itself",
			sharding.ShellQuote(path), strings.Join(whole, "} {"), spellFileField(whole))
	}
	setRecords(f.job, path, path, "")
	f.job.addSetting(path, "map.files", "[]")
	return whole, nil
}

// spellFileField returns a placeholder for a table's own path that none of its columns hides.
func spellFileField(columns []string) string {
	if slices.Contains(columns, "file") {
		return "{dirname}/{basename}"
	}
	return "{file}"
}

// takeColumns reads standard input, or one file, as a table with the separator of --colsep.
func (f *recordFinder) takeColumns(ctx context.Context) (whole []string, _ error) {
	dialect, err := chooseDialect(f.Separator, f.used)
	switch {
	case err != nil:
		return nil, err
	case f.EndsAtNull || f.Batch > 1 || len(f.Command) == 0:
		return nil, errors.New("--colsep needs a command, and goes with neither -0 nor -n, as in `volley map --colsep , pairs.txt -- echo {2} {1}`")
	case len(f.Args) == 1 && isRegularFile(f.Args[0]):
		return dialect.addSettings(ctx, f.job, f.Args[0], f.Args[0]), nil
	case !f.readsInput():
		return nil, errors.New("--colsep divides the lines of one file, or piped lines, as in `cat *.txt | volley map --colsep , -- echo {2} {1}`")
	}
	f.job.recordsPath, _, err = saveInput(ctx, f.Input)
	if err != nil {
		return nil, err
	}
	return dialect.addSettings(ctx, f.job, stdinName, f.job.recordsPath), nil
}

func (f *recordFinder) readsInput() bool {
	return len(f.Args) == 0 || slices.Equal(f.Args, []string{"-"})
}

// takeArguments makes a record of each argument and of each match of a glob, in their order.
func (f *recordFinder) takeArguments(ctx context.Context) (whole []string, _ error) {
	items, err := expandGlobs(ctx, f.Args)
	if err != nil {
		return nil, err
	}
	fields := []string{"line"}
	files := "[]"
	areFiles := !slices.ContainsFunc(items, func(item string) bool { return !isRegularFile(item) })
	if areFiles && f.Batch <= 1 {
		fields = []string{"file", "path"}
		files = "{path: .}" // a record runs again when its file has changed
	}
	err = f.writeRecords("the arguments", fields, func(yield func(string, error) bool) {
		for _, item := range items {
			if !yield(item, nil) {
				return
			}
		}
	})
	f.job.addSetting("the arguments", "map.files", files)
	return fields[:1], err
}

// expandGlobs keeps a word such as "why?" that matches nothing, unless it has a star.
func expandGlobs(ctx context.Context, words []string) (items []string, _ error) {
	dir, err := os.Getwd()
	if err != nil {
		return nil, err
	}
	for _, word := range words {
		if folders := matchFolders(word); folders != nil {
			items = append(items, folders...)
			continue
		}
		var found sharding.Found
		if isGlob(word) {
			found, err = sharding.SearchFiles(ctx, dir, word)
			if e, ok := errors.AsType[*sharding.Error](err); ok && (len(words) == 1 || strings.Contains(word, "*")) {
				return nil, fmt.Errorf("%s: %s", word, e.Msg)
			}
		}
		for _, file := range found.Files {
			name := file.Name(dir)
			if strings.HasPrefix(name, "-") { // a program would take it for an option
				name = "./" + name
			}
			items = append(items, name)
		}
		if len(found.Files) == 0 {
			items = append(items, word)
		}
	}
	return items, context.Cause(ctx)
}

func (f *recordFinder) takeFileAsInput(ctx context.Context, path string) (whole []string, _ error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close() // opened for reading
	f.Input = file
	return f.takeInput(ctx)
}

// takeInput reads piped lines. They may be a table.
func (f *recordFinder) takeInput(ctx context.Context) (whole []string, _ error) {
	path, head, err := saveInput(ctx, f.Input)
	f.job.recordsPath = path
	if err != nil {
		return nil, err
	}
	if !f.EndsAtNull && hasNullSeparators(head) {
		return nil, errors.New("standard input has zero bytes; if they end its records, as after `find -print0`, add -0; text in UTF-16 needs a byte order mark")
	}
	whole = []string{"line"}
	needsPathFields := f.usesAny(pathFields...) && !f.hasOwnFormat
	switch format, columns := f.findPipedTable(path); {
	case format != "":
		whole = columns
		setRecords(f.job, stdinName, path, format)
	case f.EndsAtNull || needsPathFields || f.Batch > 1:
		defer (&Job{recordsPath: path}).Close()
		err = f.writeRecords(stdinName, []string{"line"}, readLines(path, f.EndsAtNull))
	default:
		setRecords(f.job, stdinName, path, "lines")
	}
	f.job.addSetting(stdinName, "map.files", "[]")
	return whole, err
}

// findPipedTable returns "" unless the input has a column that the command names.
func (f *recordFinder) findPipedTable(path string) (format string, columns []string) {
	if len(f.used) == 0 || f.usesAny("", "line") || f.EndsAtNull {
		return "", nil
	}
	if keys := readHeader(path, table.JSONLines); f.usesAny(keys...) {
		return "jsonl", keys
	}
	if names := readHeader(path, table.CSV); f.usesAny(names...) {
		return "csv", names
	}
	return "", nil
}

// writeRecords makes the job map over a table with these fields of each item, and those that the command uses.
func (f *recordFinder) writeRecords(typed string, fields []string, items itemSeq) (err error) {
	for _, name := range append([]string{"line"}, pathFields...) {
		if f.usesAny(name) && !slices.Contains(fields, name) {
			fields = append(fields, name)
		}
	}
	f.job.recordsPath, err = writeItems(fields, items, f.Batch)
	setRecords(f.job, typed, f.job.recordsPath, "")
	return err
}
