// SPDX-License-Identifier: Apache-2.0

package outputpaths

import (
	"path"
	"slices"
	"strings"

	"mvdan.cc/sh/v3/syntax"

	"github.com/volley-batch/volley/internal/text/lazyregexp"
	volleyv1 "github.com/volley-batch/volley/proto/volley/v1"
	"github.com/volley-batch/volley/sharding"
)

// fileUse has a bit for each thing that a command does with a name.
type fileUse uint8

const (
	// passed is an argument of a program that may do anything with it.
	passed fileUse = 1 << iota
	// redirected gets the standard output.
	redirected
	// written is the destination of a known program or option.
	written
	// kept is read, tested or appended to.
	kept
	madeAsFolder
	// saved is named like a state from which a program goes on.
	saved
)

var (
	extensionRE = lazyregexp.New(`\.\d?[A-Za-z]\w*$`)
	// valueRE matches what stands before a value in one word: --out=, of=.
	valueRE        = lazyregexp.New(`^[-\w.]+=`)
	outputOptionRE = lazyregexp.New(`^(of|--?(out|output)([-_]?(file|path))?)$`)
	inputOptionRE  = lazyregexp.New(`^(if|-i|--?(in|input|config)([-_]?(file|path))?)$`)
	saveRE         = lazyregexp.New(`(?i)(^|[^a-z])(checkpoints?|ckpts?|snapshots?|saves|resume|state|progress)([^a-z]|$)`)
	// bookkeepingRE matches the names of files that programs are made to share.
	bookkeepingRE = lazyregexp.New(`(?i)(^|[^a-z])(logs?|lock|cache|append|db|sqlite3?|duckdb)([^a-z]|$)`)
	shellRE       = lazyregexp.New(`^(.*/)?(ba|da|a|k|mk|z)?sh$`)
	// scriptOptionRE matches the option after which a shell takes its script.
	scriptOptionRE = lazyregexp.New(`^-[a-z]*c$`)
)

// Programs by what they do with their arguments.
var (
	writersOfLastArgument = strings.Fields("cp mv install ffmpeg convert magick sox")
	readers               = strings.Fields("echo printf test [ cat head tail wc grep ls stat diff cmp rm touch flock source .")
)

// CommandFile is a word of a job's command that may be the name of a file.
type CommandFile struct {
	template *sharding.Template
	// literal is the word without its placeholders.
	literal       string
	uses          fileUse
	mentions      int
	hasTypedCells bool
	// isBesideValue: it is part of a command that has a placeholder.
	isBesideValue bool
	isBookkeeping bool
}

// String returns the word as the job has it.
func (f *CommandFile) String() string { return f.template.String() }

// HasPlaceholder reports whether tasks may get different names.
func (f *CommandFile) HasPlaceholder() bool { return len(f.template.Names()) > 0 }

// HasFixedFolder reports whether the word itself has a slash.
func (f *CommandFile) HasFixedFolder() bool { return strings.Contains(f.literal, "/") }

// IsSave reports whether its name, or the option before it, is that of a checkpoint.
func (f *CommandFile) IsSave() bool { return f.uses&saved != 0 }

// IsOverwritten reports whether the command is known to write the file anew. One that it tests, writes and then passes to a
// program is made once for all tasks.
func (f *CommandFile) IsOverwritten() bool {
	isMadeOnce := f.uses&kept != 0 && f.uses&passed != 0
	return f.uses&(redirected|written) != 0 && f.uses&madeAsFolder == 0 && !isMadeOnce
}

// MayBeOutput reports whether only a program knows what it does with the file, and nothing says that tasks share it.
func (f *CommandFile) MayBeOutput() bool { return f.uses&^saved == passed && !f.isBookkeeping }

// Path returns the name for a task, or "" if that is not known or is none of a file. extra is as in Template.AppendPoint.
func (f *CommandFile) Path(point sharding.Point, extra sharding.Lookup) string {
	if f.hasTypedCells {
		point = point.WithTypedCells()
	}
	text, err := f.template.AppendPoint(nil, point, extra)
	name := string(text)
	if err != nil || strings.Contains(name, "://") || strings.HasSuffix(name, "/") {
		return ""
	}
	if f.uses&redirected == 0 && !strings.Contains(name, "/") && !extensionRE.MatchString(name) {
		return ""
	}
	return name
}

// IsSurelyFile reports whether a result of Path cannot be meant for a folder.
func (f *CommandFile) IsSurelyFile(name string) bool {
	return f.uses&redirected != 0 || extensionRE.MatchString(name)
}

// CommandFiles are the files that the text of a job's command names.
type CommandFiles struct {
	// Files have a placeholder, or are where every task writes something about its own values.
	Files []*CommandFile
	// ChangesDirectory: relative names may start anywhere.
	ChangesDirectory bool
}

// FindCommandFiles reads the command, the shell script and the variables of a job. It leaves out the words that the shell
// puts together, and a script that it cannot parse.
func FindCommandFiles(spec *volleyv1.JobSpec) CommandFiles {
	format := spec.GetSpace().GetMap().GetFormat()
	isText := format == volleyv1.MapFormat_MAP_FORMAT_CSV || format == volleyv1.MapFormat_MAP_FORMAT_TSV
	r := commandReader{hasTypedCells: spec.GetHasFormats() && isText}
	if script, err := sharding.ScriptOf(spec.GetRun()); spec.GetRun() != "" && err == nil && script.Shell {
		r.readScript(r.mask(spec.GetRun()))
	}
	var words []string
	for _, word := range spec.GetCommand() {
		words = append(words, r.mask(word))
	}
	r.isBesideValue = slices.ContainsFunc(words, hasMask)
	r.readCall(words)
	for _, variable := range spec.GetEnv() {
		r.addName(variable.GetName(), r.mask(variable.GetValue()), passed)
	}
	r.found.Files = slices.DeleteFunc(r.found.Files, func(f *CommandFile) bool { return !f.HasPlaceholder() && !r.isResultOfEachTask(f) })
	return r.found
}

// A placeholder is masked by one rune from this range for private use, which a shell takes for a letter.
const (
	firstMask = '\U000F0000'
	lastMask  = '\U000FFFFD'
)

func isMask(r rune) bool { return r >= firstMask && r <= lastMask }

func hasMask(text string) bool { return strings.ContainsFunc(text, isMask) }

// commandReader collects CommandFiles from texts whose placeholders are masked.
type commandReader struct {
	found         CommandFiles
	placeholders  []string // by their masks
	hasTypedCells bool
	// hasConditions: some commands may run only for some tasks.
	hasConditions bool
	// isBesideValue: the current statement has a placeholder.
	isBesideValue bool
}

// isResultOfEachTask is for a name without a placeholder. One that is mentioned again may be a scratch file.
func (r *commandReader) isResultOfEachTask(f *CommandFile) bool {
	isLastUse := f.IsOverwritten() && f.mentions == 1 && !f.isBookkeeping
	return isLastUse && f.isBesideValue && !r.hasConditions
}

func (r *commandReader) mask(text string) string {
	var masked strings.Builder
	done := 0
	for _, p := range sharding.Placeholders(text) {
		if p.Kind == sharding.PlaceholderValue {
			masked.WriteString(text[done:p.From])
			masked.WriteRune(firstMask + rune(len(r.placeholders))) //nolint:gosec // a command is short
			r.placeholders = append(r.placeholders, text[p.From:p.To])
			done = p.To
		}
	}
	return masked.String() + text[done:]
}

func (r *commandReader) readScript(script string) {
	file, err := syntax.NewParser().Parse(strings.NewReader(script), "")
	if err != nil {
		return
	}
	for _, statement := range file.Stmts {
		r.isBesideValue = hasMask(script[statement.Pos().Offset():statement.End().Offset()])
		for node := range syntax.Preorder(statement) {
			r.readNode(node)
		}
	}
}

func (r *commandReader) readNode(node syntax.Node) {
	switch n := node.(type) {
	case *syntax.CallExpr:
		words := make([]string, len(n.Args))
		for i, word := range n.Args {
			words[i] = textOf(word)
		}
		r.readCall(words)
	case *syntax.Assign:
		if n.Name != nil && n.Value != nil {
			r.addName(n.Name.Value, textOf(n.Value), passed)
		}
	case *syntax.Redirect:
		r.readRedirect(n)
	case *syntax.UnaryTest:
		if word, ok := n.X.(*syntax.Word); ok {
			r.addName("", textOf(word), kept)
		}
	case *syntax.IfClause, *syntax.CaseClause, *syntax.TestClause, *syntax.WhileClause:
		r.hasConditions = true
	case *syntax.BinaryCmd:
		r.hasConditions = r.hasConditions || n.Op == syntax.OrStmt
	}
}

func (r *commandReader) readRedirect(n *syntax.Redirect) {
	switch n.Op {
	case syntax.RdrOut, syntax.RdrClob, syntax.RdrAll:
		if n.N == nil || n.N.Value == "1" {
			r.addName("", textOf(n.Word), redirected)
		} else {
			r.addName("", textOf(n.Word), kept) // messages, or a lock
		}
	case syntax.AppOut, syntax.AppAll, syntax.RdrIn, syntax.RdrInOut:
		r.addName("", textOf(n.Word), kept)
	default:
	}
}

// textOf returns "" for a word that the shell expands.
func textOf(word *syntax.Word) string {
	var text strings.Builder
	for _, part := range word.Parts {
		switch p := part.(type) {
		case *syntax.Lit:
			if strings.ContainsAny(p.Value, `\*?~`) {
				return ""
			}
			text.WriteString(p.Value)
		case *syntax.SglQuoted:
			text.WriteString(p.Value)
		case *syntax.DblQuoted:
			quoted := textOf(&syntax.Word{Parts: p.Parts})
			if quoted == "" {
				return ""
			}
			text.WriteString(quoted)
		default:
			return ""
		}
	}
	return text.String()
}

// readCall takes a program and its arguments.
func (r *commandReader) readCall(words []string) {
	if len(words) == 0 {
		return
	}
	program := path.Base(words[0])
	r.found.ChangesDirectory = r.found.ChangesDirectory || program == "cd" || program == "pushd"
	r.hasConditions = r.hasConditions || slices.Contains([]string{"test", "[", "grep"}, program)
	for i := 1; i < len(words); i++ {
		option := ""
		if strings.HasPrefix(words[i-1], "-") && !strings.Contains(words[i-1], "=") {
			option = words[i-1]
		}
		if scriptOptionRE.MatchString(option) && slices.ContainsFunc(words[:i], shellRE.MatchString) {
			r.readScript(words[i])
			continue
		}
		name := words[i]
		if prefix := valueRE.FindString(name); prefix != "" {
			option = strings.TrimSuffix(prefix, "=")
			name = name[len(prefix):]
		}
		r.addName(option, name, useOfArgument(words, i, option))
	}
}

func useOfArgument(words []string, i int, option string) fileUse {
	hasOption := func(names ...string) bool {
		return slices.ContainsFunc(words, func(word string) bool { return slices.Contains(names, word) })
	}
	switch program := path.Base(words[0]); {
	case program == "mkdir":
		return madeAsFolder
	case program == "tee" && !hasOption("-a", "--append"):
		return redirected
	case program == "tee", slices.Contains(readers, program), inputOptionRE.MatchString(option):
		return kept
	case slices.Contains(writersOfLastArgument, program) && !hasOption("-t"):
		if i == len(words)-1 {
			return written
		}
	case outputOptionRE.MatchString(option) && hasMask(words[i]) && !hasOption("--append", "oflag=append"):
		return written
	}
	return passed
}

// addName notes a use of a masked word. label is the option or variable whose value it is; empty: none.
func (r *commandReader) addName(label, masked string, use fileUse) {
	var text, literal strings.Builder
	for _, c := range masked {
		if i := int(c - firstMask); isMask(c) && i < len(r.placeholders) {
			text.WriteString(r.placeholders[i])
		} else {
			text.WriteRune(c)
			literal.WriteRune(c)
		}
	}
	template, err := sharding.ParseTemplate(text.String())
	if masked == "" || err != nil || template.CheckWords(false) != nil {
		return
	}
	i := slices.IndexFunc(r.found.Files, func(f *CommandFile) bool { return f.String() == template.String() })
	if i < 0 {
		i = len(r.found.Files)
		r.found.Files = append(r.found.Files, &CommandFile{template: template, literal: literal.String(), hasTypedCells: r.hasTypedCells})
	}
	f := r.found.Files[i]
	description := label + " " + path.Base(path.Dir(f.literal)) + "/" + path.Base(f.literal) // a whole disk may lie below /cache
	if saveRE.MatchString(description) {
		use |= saved
	}
	f.uses |= use
	f.mentions++
	f.isBesideValue = r.isBesideValue
	f.isBookkeeping = f.isBookkeeping || bookkeepingRE.MatchString(description)
}
