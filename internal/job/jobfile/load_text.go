// SPDX-License-Identifier: Apache-2.0

package jobfile

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode/utf8"

	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// stdinName is the file name in diagnostics of LoadText.
const stdinName = "standard input"

// LoadText is Load for a job file read from r, such as standard input. Paths in
// it are relative to the current directory. If ctx ends, a blocked read is
// abandoned.
func LoadText(ctx context.Context, r io.Reader, o Options) (*Loaded, error) {
	type result struct {
		src []byte
		err error
	}
	read := make(chan result, 1)
	go func() {
		src, err := io.ReadAll(io.LimitReader(r, MaxFileBytes+1))
		read <- result{src, err}
	}()
	var got result
	select {
	case got = <-read:
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
	if got.err != nil {
		return nil, &Error{[]Diagnostic{{File: stdinName, Message: errorReason(got.err)}}}
	}
	dir, err := os.Getwd()
	if err != nil {
		return nil, fmt.Errorf("find the current directory: %w", err)
	}
	file, err := parse(stdinName, got.src, o)
	if err != nil {
		return nil, err
	}
	return file.load(ctx, filepath.Join(dir, "stdin"), o)
}

// LoadCommand makes a job of one command, like a job file with
// `command: [addAll]` in the current directory. inPlace adds `workdir: .`.
// Braces are literal unless o.Set makes the job an array, a sweep, a map or a
// multi-node job. The job is named after its program or, without
// words, after o.Image.
func LoadCommand(ctx context.Context, words []string, inPlace bool, o Options) (*Loaded, error) {
	// Diagnostics show the command as one line, whatever the words contain.
	src := newSource("command", strings.Map(func(r rune) rune {
		if r < ' ' {
			return ' '
		}
		return r
	}, strings.Join(words, " ")))
	root := &node{kind: kindMap, src: src, line: 1, col: 1}
	add := func(key string, val *node) {
		root.entries = append(root.entries, entry{&node{kind: kindString, src: src, line: 1, col: 1, text: key}, val})
	}
	list := &node{kind: kindList, src: src, line: 1, col: 1}
	col := 1
	for _, w := range words {
		n := &node{kind: kindString, src: src, line: 1, col: col, text: w}
		if !utf8.ValidString(w) {
			return nil, &Error{[]Diagnostic{n.diag("command", "this word is not UTF-8", "put the command into a script, and run that")}}
		}
		list.items = append(list.items, n)
		col += utf8.RuneCountInString(w) + 1
	}
	typed := cmp.Or(o.Line, &Line{})
	if typed.Shebang != "" {
		script := typed.Shebang + "\n" + words[0]
		add("run", &node{kind: kindString, src: &source{typed: "command"}, line: 1, col: 1, text: script})
	} else if len(words) > 0 || o.Image == "" {
		add("command", list)
	}
	if o.Line != nil {
		add("name", &node{kind: kindString, src: src, line: 1, col: 1, text: defaultName(typed.Program)})
	}
	if inPlace && !typed.WorksInCopies {
		add("workdir", &node{kind: kindString, src: src, line: 1, col: 1, text: "."})
	}
	dir, err := os.Getwd()
	if err != nil {
		return nil, fmt.Errorf("find the current directory: %w", err)
	}
	if ds := o.applyOverrides(root); ds != nil {
		return nil, &Error{sortDiagnostics(ds)}
	}
	if !hasManyTasks(root) {
		for _, n := range list.items {
			n.text, n.isLiteral = sharding.EscapeTemplate(n.text), true
		}
	}
	if e := root.entry("command"); o.Stdin != "" && e != nil && e.val == list {
		redirectStdin(e, o, !hasManyTasks(root))
	}
	placeFilesOfLine(root, typed)
	var text []byte
	if typed.IsReusable {
		text = spellJobFile(root, o) // decoding changes root
	}
	file, err := decodeFile(src.name, root)
	if err != nil {
		return nil, err
	}
	if c := file.Spec.GetContainer(); c != nil && o.Stdin != "" {
		c.Mounts = append(c.Mounts, &volleyv1.Mount{Source: o.Stdin, Target: o.Stdin, ReadOnly: true})
	}
	name := "job"
	if o.Line != nil {
		name = "command line" // no file of the project is the job file
	} else if len(words) > 0 {
		name = filepath.Base(words[0])
	} else if o.Image != "" {
		name, _, _ = strings.Cut(filepath.Base(o.Image), ":")
	}
	o.singleCommand = !typed.IsReusable
	loaded, err := file.load(ctx, filepath.Join(dir, name), o)
	if err == nil {
		loaded.Text = text
	}
	return loaded, err
}

// redirectStdin makes the entry `command` read Options.Stdin, which needs a shell.
func redirectStdin(e *entry, o Options, isLiteral bool) {
	file := sharding.ShellQuote(sharding.EscapeTemplate(o.Stdin))
	words := e.val.items
	isShellLine := len(words) == 3 && words[1].text == "-c" && slices.Contains([]string{"sh", "bash"}, words[0].text)
	if isShellLine && isLiteral { // the worker finds the line there
		words[2].text = "exec <" + file + " || exit; " + words[2].text
		return
	}
	var line strings.Builder
	for _, n := range words {
		line.WriteString(sharding.ShellQuote(n.text) + " ")
	}
	text := line.String() + "< " + file
	e.key.text = "run"
	e.val = &node{kind: kindString, src: e.val.src, line: 1, col: 1, text: text, isLiteral: isLiteral}
}
